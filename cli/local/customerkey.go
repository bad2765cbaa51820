package local

import (
	"bytes"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/internal/keyfile"
	"holdfast/internal/plaintext"
	"holdfast/seal"
)

// KeyFileHelp describes the files that LoadCustomerKey accepts.
const KeyFileHelp = `A key file contains 32 bytes (raw, base64 or hexadecimal) or the output of "holdfast key new". It must
have mode 0600, or be a pipe, such as <(pass show backup-key).`

// LoadCustomerKey reads an SSE-C key from a private file or a pipe. Errors never include the
// file's content.
func LoadCustomerKey(path string) (*seal.CustomerKey, error) {
	path, err := cmdline.ExpandHome(path)
	if err != nil {
		return nil, err
	}
	content, err := readKeyFile(path)
	if err != nil {
		return nil, err
	}
	defer clear(content)
	key, err := parseKeyFile(content)
	if err != nil {
		return nil, fmt.Errorf("%s is not an SSE-C key: %w", path, err)
	}
	return key, nil
}

func readKeyFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		// Omit the path, which may be a key that was passed by mistake.
		return nil, fmt.Errorf("cannot open the key file (expected a file name, not the key itself): %w", pathErr.Err)
	}
	if err != nil || info.Mode()&fs.ModeNamedPipe == 0 {
		return keyfile.ReadBytes(path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, keyfile.MaxSize))
}

// Reasons for rejecting a key file.
var (
	errKeyDigest     = errors.New("the key does not match its MD5 digest")
	errKeyWhiteSpace = errors.New("it is ambiguous: its line endings (CR or CRLF) or surrounding spaces may belong to the key or may have been added when it was saved; " +
		"restore the exact 32 bytes, or save the key in base64")
	errKeyGroups = errors.New("it is ambiguous: its groups of hexadecimal digits may be byte-swapped or belong to different keys; save the 64 digits on one line")
)

// parseKeyFile parses the content of a key file. It rejects content that could stand for two keys,
// because data that is encrypted with a misread key is lost. The console has the same rules in
// api/customerkey.js, and both are tested against one table.
//
// Content of exactly 32 bytes is the raw key, as in "aws s3 cp". Every encoded key is longer.
func parseKeyFile(content []byte) (*seal.CustomerKey, error) {
	if len(content) >= customerKeySize && slices.Contains([]string{"", "\n", "\r\n"}, string(content[customerKeySize:])) {
		if isAlteredRawKey(content) {
			return nil, errKeyWhiteSpace
		}
		return customerKeyFromBytes(content[:customerKeySize])
	}
	text, err := plaintext.ToUTF8(content)
	if err != nil {
		text = content
	}
	defer clear(text)
	words, wantMD5 := bytes.Fields(text), ""
	switch {
	case len(words) == 1 && len(words[0]) == customerKeySize && isASCIIText(words[0]):
		return customerKeyFromBytes(words[0])
	case len(words) == 4 && string(words[0]) == "key" && string(words[2]) == "MD5":
		words, wantMD5 = words[1:2], string(words[3])
	case len(words) == 2 && string(words[0]) == "key":
		words = words[1:]
	}
	raw, err := decodeKeyWords(words)
	defer clear(raw)
	if err != nil {
		return nil, err
	}
	if len(raw) != customerKeySize {
		return nil, fmt.Errorf(`it has %s, but must contain 32 bytes (raw, base64 or hexadecimal) or the output of "holdfast key new"`, display.Plural(len(content), "byte"))
	}
	key, err := customerKeyFromBytes(raw)
	if err == nil && wantMD5 != "" && key.MD5() != wantMD5 {
		key.Zero()
		return nil, errKeyDigest
	}
	return key, err
}

// isAlteredRawKey reports whether content, which is 32 bytes and an optional line ending, could also
// be a different key whose line feeds were converted or that was padded with white space. Keys that
// were created with echo consist of 31 characters and a line feed.
func isAlteredRawKey(content []byte) bool {
	key := content[:customerKeySize]
	first, last := key[0], key[customerKeySize-1]
	if len(content) == customerKeySize {
		return isASCIIText(key) && last == '\r'
	}
	return bytes.Contains(content[:customerKeySize+1], []byte("\r\n")) || isASCIIText(key) && (first <= ' ' || last <= ' ' && last != '\n')
}

func isASCIIText(b []byte) bool {
	return !slices.ContainsFunc(b, func(c byte) bool { return c > '~' || c < ' ' && c != '\t' && c != '\r' && c != '\n' })
}

// xxdLineLen is the number of hexadecimal digits per line in the output of "xxd -p".
const xxdLineLen = 60

// decodeKeyWords decodes a key in hexadecimal or in any variant of base64, which may be split into
// several words. It returns nil if the words are neither.
func decodeKeyWords(words [][]byte) ([]byte, error) {
	joined := bytes.Join(words, nil)
	defer clear(joined)
	text := bytes.Trim(joined, `"'`)
	if digits := bytes.TrimPrefix(text, []byte("0x")); len(digits) == hex.EncodedLen(customerKeySize) {
		raw, err := hex.AppendDecode(nil, digits)
		switch {
		case err != nil:
		case len(words) == 1 || len(words) == customerKeySize || len(words[0]) == xxdLineLen:
			return raw, nil
		default:
			return raw, errKeyGroups
		}
	}
	// Without padding, several words could be 32 plain characters and a title.
	if text, padded := bytes.CutSuffix(text, []byte("=")); padded || len(words) == 1 {
		for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			if raw, err := encoding.AppendDecode(nil, text); err == nil {
				return raw, nil
			}
		}
	}
	return nil, nil
}

func customerKeyFromBytes(raw []byte) (*seal.CustomerKey, error) {
	sum := md5.Sum(raw)
	return seal.ParseCustomerKey(seal.Algorithm, base64.StdEncoding.EncodeToString(raw), base64.StdEncoding.EncodeToString(sum[:]))
}

// customerKeySize is the size of an SSE-C (AES-256) key, in bytes.
const customerKeySize = 32

// NewCustomerKey generates an SSE-C key and returns it with its MD5 digest. Both are
// base64-encoded, as the S3 headers require.
func NewCustomerKey() (key, keyMD5 string) {
	var raw [customerKeySize]byte
	rand.Read(raw[:]) //nolint:errcheck // it cannot fail: crypto/rand ends the process instead
	digest := md5.Sum(raw[:])
	return base64.StdEncoding.EncodeToString(raw[:]), base64.StdEncoding.EncodeToString(digest[:])
}
