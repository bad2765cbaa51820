package xmlio

import (
	"errors"
	"strings"
	"unicode/utf8"

	"holdfast/internal/plaintext"
)

// maxDeclarationLen is the maximum number of bytes of an XML declaration that are examined to find
// the encoding.
const maxDeclarationLen = 256

// toUTF8 converts a document to UTF-8. It supports UTF-16, which PowerShell writes, and
// windows-1252, which older editors write. Other encodings are rejected, because a wrong guess
// would corrupt the names that are stored.
func toUTF8(s string) (string, error) {
	if marked := withBOM(s); marked != "" {
		b, err := plaintext.ToUTF8([]byte(marked))
		switch {
		case errors.Is(err, plaintext.ErrUTF16):
			return "", Invalid("the document is marked as UTF-16, but is truncated or malformed")
		case err != nil:
			return "", Invalid("the document is in UTF-32; save it as UTF-8")
		}
		return string(b), nil
	}
	s = strings.TrimPrefix(s, "\uFEFF")
	if isASCII(s) {
		return s, nil
	}
	valid, encoding := utf8.ValidString(s), declaredEncoding(s)
	switch strings.ToLower(encoding) {
	// The declaration can still specify UTF-16 if a tool converted the text to UTF-8 without
	// updating it.
	case "", "utf-8", "utf8", "us-ascii", "ascii", "utf-16":
		if !valid {
			return "", Invalid("the document is not UTF-8, and does not declare another encoding; save it as UTF-8")
		}
		return s, nil
	case "iso-8859-1", "iso8859-1", "latin1", "latin-1", "windows-1252", "cp1252":
		// Treat the text as UTF-8. The declaration was probably copied from another document, since
		// real Latin-1 text is rarely valid UTF-8.
		if valid {
			return s, nil
		}
		return decodeWindows1252(s), nil
	}
	return "", Invalid("the document is in the encoding %.40q; save it as UTF-8", encoding)
}

// withBOM returns s with a byte order mark if s is UTF-16 or UTF-32. Otherwise it returns "". If s
// has no mark, the encoding is inferred from how the first '<' is encoded.
func withBOM(s string) string {
	switch {
	case strings.HasPrefix(s, "\xff\xfe"), strings.HasPrefix(s, "\xfe\xff"), strings.HasPrefix(s, "\x00\x00\xfe\xff"):
		return s
	case strings.HasPrefix(s, "<\x00"):
		return "\xff\xfe" + s
	case strings.HasPrefix(s, "\x00<"):
		return "\xfe\xff" + s
	}
	return ""
}

func isASCII(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// declaredEncoding returns the encoding in the XML declaration, or "" if there is none. The
// keywords are matched case-insensitively.
func declaredEncoding(s string) string {
	s = strings.TrimLeft(s, " \t\r\n")
	s = s[:min(len(s), maxDeclarationLen)]
	end := strings.Index(s, "?>")
	if end < 0 || len(s) < len("<?xml") || !strings.EqualFold(s[:len("<?xml")], "<?xml") {
		return ""
	}
	p := parser{s: s[:end], pos: len("<?xml")}
	for p.skipSpace() {
		name := p.parseName()
		p.skipSpace()
		if !p.consume('=') {
			return ""
		}
		p.skipSpace()
		from := p.pos + 1
		if !p.skipQuoted() {
			return ""
		}
		if strings.EqualFold(name, "encoding") {
			return strings.TrimSpace(s[from : p.pos-1])
		}
	}
	return ""
}

// decodeWindows1252 converts windows-1252 to UTF-8. This package also uses it for ISO-8859-1, as
// browsers do, because the two encodings differ only in control characters.
func decodeWindows1252(s string) string {
	b := make([]byte, 0, len(s)+len(s)/8)
	for i := 0; i < len(s); i++ {
		r := rune(s[i])
		if 0x80 <= r && r < 0xa0 {
			r = windows1252[r-0x80]
		}
		b = utf8.AppendRune(b, r)
	}
	return string(b)
}

// windows1252 maps the bytes 0x80 to 0x9f to runes. The five undefined bytes remain control
// characters.
var windows1252 = [32]rune{
	'€', 0x81, '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', 0x8d, 'Ž', 0x8f,
	0x90, '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', 0x9d, 'ž', 'Ÿ',
}
