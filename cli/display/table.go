package display

import (
	"io"
	"strings"
	"unicode/utf8"
)

// Table renders rows of text in aligned columns. A column is right-aligned if its header starts
// with ">".
type Table struct {
	Headers []string
	Rows    [][]string
}

// NewTable returns an empty table with the given column headers.
func NewTable(headers ...string) *Table { return &Table{Headers: headers} }

// AddRow appends a row. It escapes unprintable characters, so cells may contain untrusted text.
func (t *Table) AddRow(cells ...string) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = Printable(cell)
	}
	t.Rows = append(t.Rows, row)
}

// columnGap separates adjacent columns.
const columnGap = "  "

// Write prints the table. On a terminal, the table is colored and fitted to the width. Other output
// has one line per row, for scripts.
func (t *Table) Write(w io.Writer) error {
	right := make([]bool, len(t.Headers))
	width := make([]int, len(t.Headers))
	head := make([]string, len(t.Headers))
	for i, h := range t.Headers {
		head[i], right[i] = strings.CutPrefix(Printable(h), ">")
	}
	if s := NewScreen(w); s.width != nil {
		// Bypass the screen, which would escape the colors. The cells were escaped by AddRow.
		_, err := io.WriteString(s.raw, (&terminalTable{head: head, right: right, rows: t.Rows, width: s.width(), color: s.color}).render())
		return err
	}
	all := append([][]string{head}, t.Rows...)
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
