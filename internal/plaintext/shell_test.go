package plaintext

import (
	"strings"
	"testing"
)

func TestWordReplacesUnsafeText(t *testing.T) {
	for _, plain := range []string{"photos", "node-1", "/mnt/disk1", "https://dr.example.com:9000", "ann@example.com", "a=b", "50%"} {
		if got := ShellWord(plain, "NAME"); got != plain {
			t.Errorf("%q became %q", plain, got)
		}
	}
	for _, text := range []string{"", "-rf", "--force", "a b", "a;reboot", "$(reboot)", "`reboot`", "a&b", "a|b", "a>b", "a\nb", "a'b", `a"b`, `a\b`, "*", "~", "#", "{a,b}", "é", strings.Repeat("a", 201)} {
		if got := ShellWord(text, "NAME"); got != "NAME" {
			t.Errorf("%q stays as %q", text, got)
		}
	}
}
