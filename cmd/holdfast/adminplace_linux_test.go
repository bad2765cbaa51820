package main

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// openTerminal opens a pseudo-terminal. Data written to master appears as input on tty.
func openTerminal(t *testing.T) (hand, screen *os.File) {
	t.Helper()
	hand, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("pseudo-terminals are not available: ", err)
	}
	t.Cleanup(func() { hand.Close() })
	if err := unix.IoctlSetPointerInt(int(hand.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(hand.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if screen, err = os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { screen.Close() })
	return hand, screen
}

// TestPromptRequiresTerminal checks that only interactive users are prompted. Scripts have no
// terminal, or redirect to /dev/null.
func TestOnlyTerminalsAreAsked(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	hand, screen := openTerminal(t)
	if (asker{null, screen}).there() || (asker{screen, null}).there() || (asker{strings.NewReader("y\n"), &bytes.Buffer{}}).there() {
		t.Error("isInteractive() = true without a terminal")
	}
	person := asker{screen, screen}
	if !person.there() {
		t.Fatal("isInteractive() = false for a terminal")
	}
	for text, want := range map[string]bool{"y\n": true, "Yes\n": true, "\n": false, "nein\n": false} {
		if _, err := hand.WriteString(text); err != nil {
			t.Fatal(err)
		}
		if got, err := person.yes(t.Context(), "Add the drive there?"); got != want || err != nil {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
