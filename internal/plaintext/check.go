package plaintext

import (
	"bytes"
	"fmt"
	"unicode/utf8"
)

// ValidateUTF8 returns an error with the line and column of the first invalid UTF-8 sequence in
// text.
func ValidateUTF8(text []byte) error {
	for at, n := 0, 0; at < len(text); at += n {
		var r rune
		if r, n = utf8.DecodeRune(text[at:]); r == utf8.RuneError && n == 1 {
			return fmt.Errorf("%s: invalid UTF-8; save the file as UTF-8", Position(text, at))
		}
	}
	return nil
}

// Position formats a byte offset in text as a 1-based line and column.
func Position(text []byte, offset int) string {
	before := text[:min(offset, len(text))]
	line := 1 + bytes.Count(before, []byte("\n"))
	column := 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])
	return fmt.Sprintf("line %d, column %d", line, column)
}
