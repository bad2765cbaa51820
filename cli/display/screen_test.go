package display

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"holdfast/internal/testsupport/clitest"
)

func TestTableEscapesCells(t *testing.T) {
	var out bytes.Buffer
	table := NewTable("A", "B")
	table.AddRow(clitest.HostileText, "x")
	table.AddRow("grüße\u3000日本", "y")
	table.Print(NewScreen(&out))
	clitest.CheckTerminalSafe(t, out.String())
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if len(lines) != 3 || strings.Contains(out.String(), "\t") || !strings.HasPrefix(lines[2], "grüße\u3000日本") {
		t.Fatalf("got %q", lines)
	}
	if utf8.RuneCountInString(lines[1]) != len(lines[0]) {
		t.Errorf("columns are not aligned: %q", lines)
	}
}

func TestScreenHandlesRunesSplitAcrossWrites(t *testing.T) {
	const want = "grüße\t日本 😀\r\nnext\n"
	var out bytes.Buffer
	s := NewScreen(&out)
	for i := range len(want) {
		if n, err := s.Write([]byte{want[i]}); n != 1 || err != nil {
			t.Fatal(n, err)
		}
	}
	if out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}

// failingWriter fails its first write and accepts the others.
type failingWriter struct{ writes int }

func (w *failingWriter) Write(p []byte) (int, error) {
	if w.writes++; w.writes == 1 {
		return 0, io.ErrShortWrite
	}
	return len(p), nil
}

func TestScreenKeepsFirstWriteError(t *testing.T) {
	w := &failingWriter{}
	s := NewScreen(w)
	NewTable("A").Print(s)
	if _, err := s.Write([]byte("more")); !errors.Is(err, io.ErrShortWrite) || !errors.Is(s.Err(), io.ErrShortWrite) || w.writes != 1 {
		t.Errorf("Write returned %v and Err %v after %d writes", err, s.Err(), w.writes)
	}
}
