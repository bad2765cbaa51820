package clitest

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// unsafeRunes are C0 and C1 controls, bidirectional overrides, line separators and a tag character.
const unsafeRunes = "\x00\a\b\r\x1b\x7f\u0085\u009b\u202e\u2066\u2028\U000e0041"

// HostileText contains unsafeRunes, an invalid UTF-8 byte and a forged output line.
const HostileText = "a" + unsafeRunes + "\x9b\tb\nforged"

// CheckTerminalSafe fails the test if out contains characters that a terminal would interpret.
func CheckTerminalSafe(t *testing.T, out string) {
	t.Helper()
	if strings.ContainsAny(out, unsafeRunes) || !utf8.ValidString(out) {
		t.Errorf("unsafe output: %q", out)
	}
}
