package display

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"holdfast/internal/testsupport/clitest"
)

// TestPromptRequiresTerminal checks that only interactive users are prompted. Scripts have no
// terminal, or redirect to /dev/null.
func TestPromptRequiresTerminal(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	master, tty := clitest.OpenTerminal(t)
	if (Prompter{null, tty}).IsInteractive() || (Prompter{tty, null}).IsInteractive() || (Prompter{strings.NewReader("y\n"), &bytes.Buffer{}}).IsInteractive() {
		t.Error("isInteractive() = true without a terminal")
	}
	person := Prompter{tty, tty}
	if !person.IsInteractive() {
		t.Fatal("isInteractive() = false for a terminal")
	}
	for text, want := range map[string]bool{"y\n": true, "Yes\n": true, "\n": false, "nein\n": false} {
		if _, err := master.WriteString(text); err != nil {
			t.Fatal(err)
		}
		if got, err := person.Confirm(t.Context(), "Add the drive there?"); got != want || err != nil {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
