package kind

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestTruncateMessageKeepsWholeCharacters(t *testing.T) {
	for _, c := range []struct {
		text string
		most int
		want string
	}{
		{"short", 5, "short"}, {"short", 4, "shor"}, {"", 0, ""}, {"ä", 1, ""}, {"aä€", 3, "aä"}, {"aä€", 5, "aä"}, {"aä€", 6, "aä€"}, {"a\xffb", 9, "a\uFFFDb"}, {"\xe2\x82", 2, ""},
	} {
		if got := TruncateMessage(c.text, c.most); got != c.want {
			t.Errorf("TruncateMessage(%q, %d) = %q, want %q", c.text, c.most, got, c.want)
		}
	}
}

func FuzzClip(f *testing.F) {
	f.Add("aä€\xff", 3)
	f.Fuzz(func(t *testing.T, text string, most int) {
		if most < 0 {
			return
		}
		got := TruncateMessage(text, most)
		if len(got) > most || !utf8.ValidString(got) || utf8.ValidString(text) && (!strings.HasPrefix(text, got) || len(text) > most && most-len(got) >= utf8.UTFMax) {
			t.Errorf("TruncateMessage(%q, %d) = %q", text, most, got)
		}
	})
}
