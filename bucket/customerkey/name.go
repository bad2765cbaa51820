package customerkey

import (
	"bytes"
	"crypto/md5" //nolint:gosec // S3 identifies an SSE-C key by its MD5 digest
	"encoding/base64"
	"encoding/hex"
	"iter"
	"strings"

	"holdfast/internal/kind"
)

const (
	// MaxName is the maximum length of a key name in bytes. A whole key in base64 or hexadecimal is
	// longer.
	MaxName = 40
	// minRevealed is the number of consecutive characters of a key that a name must not contain. It is
	// too many for a coincidence, and also catches a key that was shortened to fit MaxName.
	minRevealed = 16
	keySize     = 32
)

// CheckName returns an error if name is not a valid key name.
func CheckName(name string) error {
	isInvalid := func(c rune) bool { return !isAlphanumeric(c) && !strings.ContainsRune("._-", c) }
	if name == "" || len(name) > MaxName || !isAlphanumeric(rune(name[0])) || strings.ContainsFunc(name, isInvalid) {
		// Omit the name from the error, because the user may have pasted a key by mistake.
		return kind.New(kind.InvalidArgument, "A key name must be 1 to %d ASCII letters, digits, '.', '_' or '-', and start with a letter or digit.", MaxName)
	}
	return nil
}

func isAlphanumeric(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// ErrNameRevealsKey returns the error for a name that contains a key.
func ErrNameRevealsKey() error {
	return kind.New(kind.InvalidArgument, "A key name must not contain a key, a part of it or its MD5 digest, because names are stored and shown in plaintext. Choose a name such as backup-2027.")
}

// CheckNameHidesKey returns an error if name is invalid, or contains a part of a key or of its MD5
// digest as plain characters, base64 or hexadecimal. It ignores case and punctuation. exportKey is the
// key's seal.CustomerKey.ExportHeaders method.
func CheckNameHidesKey(name string, exportKey func(func(algorithm, key, keyMD5 string)) error) error {
	if err := CheckName(name); err != nil {
		return err
	}
	revealed := false
	err := exportKey(func(_, key, keyMD5 string) { revealed = reveals(name, key) || reveals(name, keyMD5) })
	if revealed {
		return ErrNameRevealsKey()
	}
	return err
}

// reveals reports whether name contains a part of a secret, which is given in base64.
func reveals(name, secret string) bool {
	raw, _ := base64.StdEncoding.DecodeString(secret)
	defer clear(raw)
	if bytes.Contains([]byte(name), raw) { // a key of mostly punctuation has no long normalized form
		return true
	}
	digits := hex.AppendEncode(nil, raw)
	defer clear(digits)
	text := normalize([]byte(name))
	for _, form := range [][]byte{normalize(raw), normalize([]byte(secret)), digits} {
		defer clear(form)
		for i := 0; i+minRevealed <= len(text); i++ {
			if bytes.Contains(form, text[i:i+minRevealed]) {
				return true
			}
		}
	}
	return false
}

// normalize returns the letters and digits of text in lower case. All variants of base64 then have
// the same form.
func normalize(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for _, c := range text {
		if isAlphanumeric(rune(c)) {
			out = append(out, c|0x20) // digits already have this bit
		}
	}
	return out
}

// KeysInName yields every run of characters in name that has the length of a key, together with its
// MD5 digest. Both are base64-encoded, as in the SSE-C headers.
func KeysInName(name string) iter.Seq2[string, string] {
	return func(yield func(key, keyMD5 string) bool) {
		for i := 0; i+keySize <= len(name); i++ {
			raw := []byte(name[i : i+keySize])
			digest := md5.Sum(raw) //nolint:gosec // see the import
			if !yield(base64.StdEncoding.EncodeToString(raw), base64.StdEncoding.EncodeToString(digest[:])) {
				return
			}
		}
	}
}
