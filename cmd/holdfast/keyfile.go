package main

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"holdfast/internal/keyfile"
	"holdfast/internal/plaintext"
	"holdfast/seal"
)

// keyFileHelp describes the files that loadCustomerKey accepts.
const keyFileHelp = `A key file contains 32 bytes (raw, base64 or hexadecimal) or the output of "holdfast key new". It must
have mode 0600, or be a pipe, such as <(pass show backup-key).`

// loadCustomerKey reads an SSE-C key from a private file or a pipe. Errors never include the
// file's content.
func loadCustomerKey(path string) (*seal.CustomerKey, error) {
	path, err := expandHome(path)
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

// parseKeyFile parses the content of a key file. Content of exactly 32 bytes is used as the raw
// key, as in "aws s3 cp". This is unambiguous because every encoded key is longer.
func parseKeyFile(content []byte) (*seal.CustomerKey, error) {
	if len(content) == customerKeySize {
		return customerKeyFromBytes(content)
	}
	if rest := string(content[min(len(content), customerKeySize):]); rest == "\n" || rest == "\r\n" {
		return customerKeyFromBytes(content[:customerKeySize]) // saved by an editor or by echo
	}
	text, err := plaintext.ToUTF8(content)
	if err != nil {
		text = content
	}
	defer clear(text)
	words, wantMD5 := bytes.Fields(text), ""
	switch {
	case len(words) == 4 && string(words[0]) == "key" && string(words[2]) == "MD5":
		words, wantMD5 = words[1:2], string(words[3])
	case len(words) == 2 && string(words[0]) == "key":
		words = words[1:]
	}
	encoded := bytes.Join(words, nil) // xxd and od insert spaces and line breaks
	defer clear(encoded)
	raw := decodeKeyText(bytes.Trim(encoded, `"'`))
	defer clear(raw)
	if len(raw) != customerKeySize {
		return nil, fmt.Errorf(`it has %s, but must contain 32 bytes (raw, base64 or hexadecimal) or the output of "holdfast key new"`, pluralize(len(content), "byte"))
	}
	key, err := customerKeyFromBytes(raw)
	if err == nil && wantMD5 != "" && key.MD5() != wantMD5 {
		key.Zero()
		return nil, errKeyDigest
	}
	return key, err
}

var errKeyDigest = errors.New("the key does not match its MD5 digest")

// decodeKeyText decodes a key in hexadecimal or in any variant of base64. It returns nil if text is
// neither.
func decodeKeyText(text []byte) []byte {
	if digits := bytes.TrimPrefix(text, []byte("0x")); len(digits) == hex.EncodedLen(customerKeySize) {
		if raw, err := hex.AppendDecode(nil, digits); err == nil {
			return raw
		}
	}
	for _, encoding := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
		if raw, err := encoding.AppendDecode(nil, bytes.TrimSuffix(text, []byte("="))); err == nil {
			return raw
		}
	}
	return nil
}

func customerKeyFromBytes(raw []byte) (*seal.CustomerKey, error) {
	sum := md5.Sum(raw)
	return seal.ParseCustomerKey(seal.Algorithm, base64.StdEncoding.EncodeToString(raw), base64.StdEncoding.EncodeToString(sum[:]))
}
