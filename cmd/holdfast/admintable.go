package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"holdfast/internal/quantity"
)

// table renders rows of text in aligned columns. A column is right-aligned if its header starts
// with ">".
type table struct {
	headers []string
	rows    [][]string
}

func newTable(headers ...string) *table { return &table{headers: headers} }

// addRow appends a row. It escapes unprintable characters, so cells may contain untrusted text.
func (t *table) addRow(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = printable(cell)
	}
	t.rows = append(t.rows, row)
}

// columnGap separates adjacent columns.
const columnGap = "  "

// write prints the table. On a terminal, the table is colored and fitted to the width. Other output
// has one line per row, for scripts.
func (t *table) write(w io.Writer) error {
	right := make([]bool, len(t.headers))
	width := make([]int, len(t.headers))
	head := make([]string, len(t.headers))
	for i, h := range t.headers {
		head[i], right[i] = strings.CutPrefix(printable(h), ">")
	}
	if s := newScreen(w); s.width != nil {
		// Bypass the screen, which would escape the colors. The cells were escaped by addRow.
		_, err := io.WriteString(s.raw, (&terminalTable{head: head, right: right, rows: t.rows, width: s.width(), color: s.color}).render())
		return err
	}
	all := append([][]string{head}, t.rows...)
	for _, row := range all {
		for i, cell := range row {
			width[i] = max(width[i], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	for _, row := range all {
		var line strings.Builder
		for i, cell := range row {
			if i > 0 {
				line.WriteString(columnGap)
			}
			pad := strings.Repeat(" ", width[i]-utf8.RuneCountInString(cell))
			if right[i] {
				line.WriteString(pad + cell)
			} else {
				line.WriteString(cell + pad)
			}
		}
		b.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func formatBytes(n int64) string { return quantity.FormatBytes(n) }

func formatRate(n int64) string { return formatBytes(n) + "/s" }

// formatCount formats n with thousands separators.
func formatCount(n int64) string {
	text := strconv.FormatInt(n, 10)
	start := 0
	if n < 0 {
		start = 1
	}
	for i := len(text) - 3; i > start; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// formatDuration formats d using at most its two most significant units, such as "3 min 20 s".
func formatDuration(d time.Duration) string {
	s := int64(max(0, d.Round(time.Second)) / time.Second)
	two := func(a int64, unitA string, b int64, unitB string) string {
		if b == 0 {
			return fmt.Sprintf("%d %s", a, unitA)
		}
		return fmt.Sprintf("%d %s %d %s", a, unitA, b, unitB)
	}
	switch {
	case s < 60:
		return fmt.Sprintf("%d s", s)
	case s < 3600:
		return two(s/60, "min", s%60, "s")
	case s < 48*3600:
		return two(s/3600, "h", s%3600/60, "min")
	}
	return two(s/86400, "d", s%86400/3600, "h")
}

// formatTimestamp formats t in UTC, to the minute.
func formatTimestamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// pluralize returns n followed by noun, adding an "s" unless n is 1.
func pluralize[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return formatCount(int64(n)) + " " + noun + "s"
}

// shortID returns the first eight characters of id, for display.
func shortID(id string) string { return id[:min(8, len(id))] }

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

// printList prints items as a bulleted list under heading. It prints nothing if there are no items.
func printList(w io.Writer, heading string, items []string) {
	if len(items) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", heading)
	for _, item := range items {
		fmt.Fprintf(w, "  - %s\n", printable(item))
	}
}
