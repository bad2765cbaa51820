package display

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"holdfast/internal/testsupport/clitest"
)

// writeToTerminal returns the output of t on a pseudo-terminal with the given width.
func writeToTerminal(t *testing.T, tab *Table, width int) string {
	t.Helper()
	t.Setenv("TERM", "xterm")
	master, tty := clitest.OpenTerminal(t)
	if err := unix.IoctlSetWinsize(int(tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: uint16(width), Row: 24}); err != nil {
		t.Fatal(err)
	}
	go func() {
		s := NewScreen(tty)
		if tab.Print(s); s.Err() != nil {
			t.Error(s.Err())
		}
		tty.Close()
	}()
	out, _ := io.ReadAll(master) // ends with EIO once tty is closed
	return strings.ReplaceAll(string(out), "\r\n", "\n")
}

func wideTable() *Table {
	t := NewTable("NODE", "HEALTH", ">SIZE", "ADDRESS", "LAST ERROR")
	t.AddRow("node1", "ok", "1.00 GiB", "node1.example.com:9000", "-")
	t.AddRow("node2\x1b[2J", "UNREACHABLE 3 min", "0 B", "node2.example.com:9000", "the connection was refused by the host after several attempts")
	return t
}

func TestTableFitsTerminalWithoutLosingText(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	var piped bytes.Buffer
	wideTable().Print(NewScreen(&piped))
	for _, width := range []int{0, 200} { // 0 means that the width is unknown
		if got := writeToTerminal(t, wideTable(), width); got != piped.String() {
			t.Errorf("width %d:\n%s\nwant:\n%s", width, got, &piped)
		}
	}
	for width := 30; width < 140; width += 7 {
		got := writeToTerminal(t, wideTable(), width)
		for line := range strings.SplitSeq(got, "\n") {
			if utf8.RuneCountInString(line) > width {
				t.Errorf("width %d: line is too long: %s", width, line)
			}
		}
		for _, word := range strings.Fields(piped.String()) {
			if word != "-" && !strings.Contains(got, word) {
				t.Errorf("width %d: no %q in\n%s", width, word, got)
			}
		}
	}
}

func TestTableAlignsWideCharacters(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	tab := NewTable("KEY", "N")
	tab.AddRow("写真", "1")
	tab.AddRow("e\u0301", "2")
	if got, want := writeToTerminal(t, tab, 80), "KEY   N\n写真  1\ne\u0301     2\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTableColorsOnlyItsOwnText(t *testing.T) {
	t.Setenv("NO_COLOR", "1")
	plain := writeToTerminal(t, wideTable(), 60)
	t.Setenv("NO_COLOR", "")
	colored := writeToTerminal(t, wideTable(), 60)
	if !strings.Contains(colored, "\x1b[32mok\x1b[0m") || !strings.Contains(colored, "\x1b[31mUNREACHABLE") {
		t.Errorf("no colors in %q", colored)
	}
	if got := regexp.MustCompile("\x1b\\[[0-9]+m").ReplaceAllString(colored, ""); got != plain || strings.Contains(plain, "\x1b") {
		t.Errorf("without its colors: %q\nwith NO_COLOR: %q", got, plain)
	}
}
