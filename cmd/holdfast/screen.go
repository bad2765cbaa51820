package main

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// printable escapes text so that a terminal displays it literally, on one line. Control characters,
// bidirectional overrides and other invisible characters become \uXXXX. Invalid UTF-8 becomes
// U+FFFD.
func printable(text string) string { return escapeInvisible(text, false) }

// escapeInvisible implements printable. If keepLayout is set, tabs and line endings are preserved.
// The escapes are valid JSON, so escaping JSON output does not change its value.
func escapeInvisible(text string, keepLayout bool) string {
	var b strings.Builder
	for i, r := range text {
		if unicode.IsGraphic(r) || keepLayout && (r == '\n' || r == '\t' || strings.HasPrefix(text[i:], "\r\n")) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}

// printError prints a command's final error. Continuation lines are indented, so that text from a
// server cannot be mistaken for other output.
func printError(w io.Writer, err error) {
	indent := strings.NewReplacer("\n  ", "\n  ", "\n", "\n  ")
	fmt.Fprintln(w, "holdfast:", indent.Replace(escapeInvisible(err.Error(), true)))
}

// screen is an io.Writer for command output. It escapes everything that a terminal would interpret,
// except for tabs and line endings. Use printable for untrusted text that must stay on one line.
type screen struct {
	raw      io.Writer
	terminal bool       // whether progress lines can be redrawn in place
	color    bool       // whether tables are colored
	width    func() int // returns the current width of the terminal; nil if it is not a terminal
	pending  []byte     // incomplete UTF-8 sequence or CR held over from the last write
}

// newScreen returns a screen that writes to w. If w already is a screen, it returns w.
func newScreen(w io.Writer) *screen {
	if s, ok := w.(*screen); ok {
		return s
	}
	s := &screen{raw: w}
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil {
			s.terminal = info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
		}
		if s.terminal {
			s.color, s.width = os.Getenv("NO_COLOR") == "", func() int { return terminalWidth(f) }
		}
	}
	return s
}

// terminalWidth returns the number of columns of the terminal f, or math.MaxInt if it is unknown.
func terminalWidth(f *os.File) int {
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil || size.Col == 0 {
		return math.MaxInt
	}
	return int(size.Col)
}

// buffered returns a screen that formats output in the same way as s, but holds it back until flush
// is called.
func (s *screen) buffered() (page *screen, flush func() error) {
	var b bytes.Buffer
	return &screen{raw: &b, terminal: s.terminal, color: s.color, width: s.width}, func() error {
		_, err := b.WriteTo(s.raw)
		return err
	}
}

// Write implements io.Writer.
func (s *screen) Write(p []byte) (int, error) {
	text := string(s.pending) + string(p)
	end := len(strings.TrimSuffix(text, "\r"))
	for i := max(0, len(text)-utf8.UTFMax); i < end; i++ {
		if !utf8.FullRuneInString(text[i:]) {
			end = i
		}
	}
	s.pending = append(s.pending[:0], text[end:]...)
	if _, err := io.WriteString(s.raw, escapeInvisible(text[:end], true)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// clear erases the terminal.
func (s *screen) clear() { fmt.Fprint(s.raw, "\x1b[H\x1b[2J") }

// replaceLine overwrites the current terminal line with text.
func (s *screen) replaceLine(text string) { fmt.Fprint(s.raw, "\r\x1b[K"+printable(text)) }
