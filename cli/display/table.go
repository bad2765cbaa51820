package display

import (
	"math"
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

// Print prints the table. On a terminal, the table is colored and fitted to the width. Other output
// has one line per row, for scripts.
func (t *Table) Print(s *Screen) {
	l := tableLayout{rows: t.Rows, width: math.MaxInt, measure: utf8.RuneCountInString}
	if s.width != nil {
		l.width, l.measure, l.color = s.width(), displayWidth, s.color
	}
	for _, h := range t.Headers {
		name, right := strings.CutPrefix(Printable(h), ">")
		l.head, l.right = append(l.head, name), append(l.right, right)
	}
	s.writeRaw(l.render()) // the cells were escaped by AddRow, and the colors must not be escaped
}
