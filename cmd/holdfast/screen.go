package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// printable returns text as a single line that a terminal displays and does not interpret.
// Control characters, bidirectional overrides and other invisible characters become \uXXXX, and
// invalid UTF-8 becomes U+FFFD.
func printable(text string) string { return escapeInvisible(text, false) }

// escapeInvisible implements printable. With keepLayout, it keeps tabs and line endings. The
// escapes are JSON's, so JSON output keeps its value.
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

// printError prints the error that ends a command. Further lines are indented, so that text from
// a server cannot pose as other output.
func printError(w io.Writer, err error) {
	indent := strings.NewReplacer("\n  ", "\n  ", "\n", "\n  ")
	fmt.Fprintln(w, "holdfast:", indent.Replace(escapeInvisible(err.Error(), true)))
}

// screen is the output of a command. It escapes everything that a terminal would interpret, except
// for tabs and line endings: use printable for untrusted text that must stay on one line.
type screen struct {
	raw      io.Writer
	terminal bool   // progress can be drawn over earlier output
	pending  []byte // the end of the last write, if the next write may complete it
}

func newScreen(w io.Writer) *screen {
	s := &screen{raw: w}
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil {
			s.terminal = info.Mode()&os.ModeCharDevice != 0 && os.Getenv("TERM") != "dumb"
		}
	}
	return s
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

// replaceLine draws text over the current line of the terminal.
func (s *screen) replaceLine(text string) { fmt.Fprint(s.raw, "\r\x1b[K"+printable(text)) }
