package plaintext

import (
	"encoding/binary"
	"errors"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"
)

func encode(order binary.AppendByteOrder, s string) []byte {
	b := order.AppendUint16(nil, 0xFEFF)
	for _, u := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, u)
	}
	return b
}

func TestToUTF8DecodesWithBOM(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.String().Draw(t, "text")
		for name, saved := range map[string][]byte{
			"UTF-8 with mark": []byte("\uFEFF" + want),
			"UTF-16LE":        encode(binary.LittleEndian, want),
			"UTF-16BE":        encode(binary.BigEndian, want),
		} {
			if name == "UTF-16LE" && len(want) > 0 && want[0] == 0 {
				continue // indistinguishable from a UTF-32 byte order mark
			}
			if got, err := ToUTF8(saved); err != nil || string(got) != want {
				t.Fatalf("%s: %q, %v; want %q", name, got, err, want)
			}
		}
	})
}

func TestToUTF8KeepsInputWithoutBOM(t *testing.T) {
	for _, s := range []string{"", "a", "M\xfcller", "\x00\xff"} {
		if got, err := ToUTF8([]byte(s)); err != nil || string(got) != s {
			t.Errorf("%q became %q, %v", s, got, err)
		}
	}
}

func TestToUTF8RejectsMalformedText(t *testing.T) {
	for text, want := range map[string]error{
		"\xff\xfea":                     ErrUTF16, // half a character
		"\xff\xfe\x00\xd8":              ErrUTF16, // half a surrogate pair
		"\xff\xfe\x00\xd8a\x00":         ErrUTF16, // high surrogate followed by a letter
		"\xff\xfe\x00\xdc\x00\xd8":      ErrUTF16, // surrogates in the wrong order
		"\xff\xfe\x00\x00a\x00\x00\x00": ErrUTF32,
	} {
		if got, err := ToUTF8([]byte(text)); !errors.Is(err, want) {
			t.Errorf("%x became %q, %v; want %v", text, got, err, want)
		}
	}
}
