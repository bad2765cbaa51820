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
func openTerminal(t *testing.T) (master, tty *os.File) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skip("pseudo-terminals are not available: ", err)
	}
	t.Cleanup(func() { master.Close() })
	if err := unix.IoctlSetPointerInt(int(master.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	n, err := unix.IoctlGetInt(int(master.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if tty, err = os.OpenFile("/dev/pts/"+strconv.Itoa(n), os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tty.Close() })
	return master, tty
}

// TestPromptRequiresTerminal checks that only interactive users are prompted. Scripts have no
// terminal, or redirect to /dev/null.
func TestPromptRequiresTerminal(t *testing.T) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	master, tty := openTerminal(t)
	if (prompter{null, tty}).isInteractive() || (prompter{tty, null}).isInteractive() || (prompter{strings.NewReader("y\n"), &bytes.Buffer{}}).isInteractive() {
		t.Error("isInteractive() = true without a terminal")
	}
	person := prompter{tty, tty}
	if !person.isInteractive() {
		t.Fatal("isInteractive() = false for a terminal")
	}
	for text, want := range map[string]bool{"y\n": true, "Yes\n": true, "\n": false, "nein\n": false} {
		if _, err := master.WriteString(text); err != nil {
			t.Fatal(err)
		}
		if got, err := person.confirm(t.Context(), "Add the drive there?"); got != want || err != nil {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}
