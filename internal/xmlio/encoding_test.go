package xmlio

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"

	"holdfast/internal/kind"
)

func encodeUTF16(order binary.AppendByteOrder, s string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

func TestEncodingsAreDecoded(t *testing.T) {
	const umlaut = `<?xml version="1.0" encoding="ENCODING"?><a>Müller €</a>`
	declared := func(encoding string) string { return strings.Replace(umlaut, "ENCODING", encoding, 1) }
	western := func(s string) string { return strings.NewReplacer("ü", "\xfc", "€", "\x80").Replace(s) }
	for _, row := range []struct{ name, in, want string }{
		{"UTF-8", declared("UTF-8"), "Müller €"},
		{"UTF-8 in other letter case", strings.Replace(declared("utf-8"), "xml", "XML", 1), "Müller €"},
		{"white space before the declaration", "\r\n " + declared("UTF-8"), "Müller €"},
		{"byte-order mark", "\uFEFF" + declared("UTF-8"), "Müller €"},
		{"UTF-16LE", encodeUTF16(binary.LittleEndian, "\uFEFF"+declared("UTF-16")), "Müller €"},
		{"UTF-16BE", encodeUTF16(binary.BigEndian, "\uFEFF"+declared("UTF-16")), "Müller €"},
		{"UTF-16LE without mark", encodeUTF16(binary.LittleEndian, declared("UTF-16")), "Müller €"},
		{"UTF-16BE without mark", encodeUTF16(binary.BigEndian, declared("UTF-16")), "Müller €"},
		{"UTF-16 that was converted", declared("utf-16"), "Müller €"},
		{"windows-1252", western(declared("windows-1252")), "Müller €"},
		{"ISO-8859-1", strings.ReplaceAll(western(declared("iso-8859-1")), " \x80", ""), "Müller"},
		{"UTF-8 under another's declaration", declared("ISO-8859-1"), "Müller €"},
		{"letters that all encodings share", `<?xml encoding='koi8-r'?><a>x</a>`, "x"},

		{"undeclared", western("<a>Müller</a>"), "!not UTF-8"},
		{"declared as UTF-8", western(declared("UTF-8")), "!not UTF-8"},
		{"another encoding", western(declared("iso-8859-2")), `!in the encoding "iso-8859-2"`},
		{"another encoding, valid as UTF-8 by chance", declared("GBK"), `!in the encoding "GBK"`},
		{"damaged UTF-16", encodeUTF16(binary.LittleEndian, "\uFEFF<a/>") + "x", "!UTF-16"},
		{"UTF-32", "\xff\xfe\x00\x00<\x00\x00\x00", "!UTF-32"},
	} {
		doc, err := Parse(row.in, "a")
		reason, refused := strings.CutPrefix(row.want, "!")
		switch {
		case refused && (!kind.Is(err, kind.MalformedXML) || !strings.Contains(err.Error(), reason)):
			t.Errorf("%s: %v", row.name, err)
		case !refused && (err != nil || doc[0].Text != row.want):
			t.Errorf("%s: %v, %v", row.name, doc, err)
		}
	}
}

// A document must parse to the same text in every supported encoding.
func TestTextIndependentOfEncoding(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Map(func(r rune) rune {
			if r < ' ' || r == '<' || r == '&' || r == '\uFEFF' {
				return 'x'
			}
			return r
		}, rapid.String().Draw(t, "text"))
		doc := "<a>" + text + "</a>"
		for _, saved := range []string{doc, "\uFEFF" + doc, encodeUTF16(binary.LittleEndian, doc), encodeUTF16(binary.BigEndian, "\uFEFF"+doc)} {
			if got, err := Parse(saved, "a"); err != nil || got[0].Text != text {
				t.Fatalf("%q: %v, %v", saved, got, err)
			}
		}
	})
}

func FuzzEncoding(f *testing.F) {
	for _, s := range []string{"<a>é</a>", "\xff\xfe<\x00a\x00/\x00>\x00", "<?xml encoding='latin1'?><a>\xfc</a>", "\x00<", "<?xml encoding=", "\xfe\xff"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		text, err := toUTF8(s)
		if (err != nil) != kind.Is(err, kind.MalformedXML) || err == nil && strings.ToValidUTF8(text, "") != text {
			t.Fatalf("%q became %q, %v", s, text, err)
		}
	})
}

func TestErrorsIncludeReason(t *testing.T) {
	for in, want := range map[string]string{
		"<a>\n<b>\n</a>":                        "line 3: found </a>, expected </b>",
		"<a>":                                   "line 1: <a> is not closed",
		"<b/>":                                  "the root element is <b>, want <a>",
		"<a>AT&T</a>":                           "write &amp; for the character",
		"<a>1 < 2</a>":                          "write &lt; for the character",
		"{}":                                    "text outside of the root element",
		"":                                      "there is no element",
		"<a/><a/>":                              "a second root element",
		"<!DOCTYPE a><a/>":                      "a document type",
		"<a><!-- </a>":                          "<!-- is not closed by -->",
		"<a x=1/>":                              "the tag <a> is not well-formed",
		"<a><s>enabled</s></a>":                 `s is "enabled", want Enabled or Disabled`,
		"<a/>":                                  "a has no s",
		"<a><S>Enabled</S></a>":                 "a has the element S, want s or n",
		"<a><s>Enabled</s><n>1.5</n></a>":       `n is "1.5", want a whole number`,
		"<a><s/><s/></a>":                       "a has s 2 times, want one",
		"<a><s><n/></s></a>":                    "s contains elements, want only text",
		"<a>Enabled</a>":                        `a is the text "Enabled", want elements: s or n`,
		"<a><s>Enabled</s><other>x</other></a>": "a has the element other, want s or n",
	} {
		e, err := Decode(in, "a", 1000)
		if err == nil {
			var f Fields
			if f, err = e.Fields("s", "n?"); err == nil {
				_, err = f.OneOf("s", "Enabled", "Disabled")
			}
			if err == nil {
				_, err = f.Int("n")
			}
		}
		if !kind.Is(err, kind.MalformedXML) || !strings.HasPrefix(err.Error(), msgMalformed+": ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", in, err, want)
		}
	}
}
