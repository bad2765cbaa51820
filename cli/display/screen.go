package display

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

// Printable escapes text so that a terminal displays it literally, on one line. Control characters,
// bidirectional overrides and other invisible characters become \uXXXX. Invalid UTF-8 becomes
// U+FFFD.
func Printable(text string) string { return escapeInvisible(text, false) }

// escapeInvisible implements Printable. If keepLayout is set, tabs and line endings are preserved.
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

// PrintError prints a command's final error. Continuation lines are indented, so that text from a
// server cannot be mistaken for other output.
func PrintError(w io.Writer, err error) {
	indent := strings.NewReplacer("\n  ", "\n  ", "\n", "\n  ")
	fmt.Fprintln(w, "holdfast:", indent.Replace(escapeInvisible(err.Error(), true)))
}

// Screen is an io.Writer for command output. It escapes everything that a terminal would interpret,
// except for tabs and line endings. Use Printable for untrusted text that must stay on one line.
type Screen struct {
	raw      io.Writer
	Terminal bool       // whether progress lines can be redrawn in place
	color    bool       // whether tables are colored
	width    func() int // returns the current width of the terminal; nil if it is not a terminal
	err      error      // the first write error
	pending  []byte     // incomplete UTF-8 sequence or CR held over from the last write
}

// NewScreen returns a screen that writes to w. If w already is a screen, it returns w.
func NewScreen(w io.Writer) *Screen {
	if s, ok := w.(*Screen); ok {
		return s
	}
	s := &Screen{raw: w}
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil {
			s.Terminal = info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
		}
		if s.Terminal {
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

// Buffered returns a screen that formats output in the same way as s, but holds it back until flush
// is called.
func (s *Screen) Buffered() (page *Screen, flush func() error) {
	var b bytes.Buffer
	return &Screen{raw: &b, Terminal: s.Terminal, color: s.color, width: s.width}, func() error {
		_, err := b.WriteTo(s.raw)
		return err
	}
}

// Write implements io.Writer.
func (s *Screen) Write(p []byte) (int, error) {
	text := string(s.pending) + string(p)
	end := len(strings.TrimSuffix(text, "\r"))
	for i := max(0, len(text)-utf8.UTFMax); i < end; i++ {
		if !utf8.FullRuneInString(text[i:]) {
			end = i
		}
	}
	s.pending = append(s.pending[:0], text[end:]...)
	if s.writeRaw(escapeInvisible(text[:end], true)); s.err != nil {
		return 0, s.err
	}
	return len(p), nil
}

func (s *Screen) writeRaw(text string) {
	if s.err == nil {
		_, s.err = io.WriteString(s.raw, text)
	}
}

// Err returns the first error that occurred while writing. Later writes have no effect, so a command
// can print all its output and then check for an error once.
func (s *Screen) Err() error { return s.err }

// PrintField prints one line with a label and a value. The values of consecutive lines are aligned.
func (s *Screen) PrintField(label, value string) {
	fmt.Fprintf(s, "%-12s%s\n", label, Printable(value))
}

// Clear erases the terminal.
func (s *Screen) Clear() { s.writeRaw("\x1b[H\x1b[2J") }

// ReplaceLine overwrites the current terminal line with text.
func (s *Screen) ReplaceLine(text string) { s.writeRaw("\r\x1b[K" + Printable(text)) }
