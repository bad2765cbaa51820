// Package plaintext normalizes text files to UTF-8 without a byte order mark. This is needed
// because PowerShell and Notepad save files as UTF-16, or as UTF-8 with a byte order mark.
package plaintext

import (
	"bytes"
	"encoding/binary"
	"errors"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrUTF16 is returned for text that has a UTF-16 byte order mark but is truncated or malformed.
var ErrUTF16 = errors.New("invalid UTF-16 after a UTF-16 byte order mark; save the file as UTF-8")

// ErrUTF32 is returned for text that has a UTF-32 byte order mark.
var ErrUTF32 = errors.New("UTF-32 is not supported; save the file as UTF-8")

// ToUTF8 removes a byte order mark, and converts the text if the mark indicates UTF-16. Other input
// is returned unchanged, even if it is not valid UTF-8. The result may alias b.
func ToUTF8(b []byte) ([]byte, error) {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(b, []byte{0xFF, 0xFE, 0, 0}), bytes.HasPrefix(b, []byte{0, 0, 0xFE, 0xFF}):
		return nil, ErrUTF32
	case bytes.HasPrefix(b, []byte{0xFF, 0xFE}):
		order = binary.LittleEndian
	case bytes.HasPrefix(b, []byte{0xFE, 0xFF}):
		order = binary.BigEndian
	default:
		return bytes.TrimPrefix(b, []byte("\uFEFF")), nil
	}
	if b = b[2:]; len(b)%2 != 0 {
		return nil, ErrUTF16
	}
	out := make([]byte, 0, len(b)/2+len(b)/8)
	for i := 0; i < len(b); i += 2 {
		r := rune(order.Uint16(b[i:]))
		if utf16.IsSurrogate(r) {
			if i += 2; i == len(b) {
				return nil, ErrUTF16
			}
			if r = utf16.DecodeRune(r, rune(order.Uint16(b[i:]))); r == utf8.RuneError {
				return nil, ErrUTF16
			}
		}
		out = utf8.AppendRune(out, r)
	}
	return out, nil
}
