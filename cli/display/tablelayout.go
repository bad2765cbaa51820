package display

import (
	"slices"
	"strings"
	"unicode"
)

// style is the parameter of an ANSI "select graphic rendition" sequence. An empty style means plain
// text.
type style string

const (
	styleBold   style = "1"
	styleRed    style = "31"
	styleGreen  style = "32"
	styleYellow style = "33"
)

const (
	// minWrapWidth is the width below which a cell is not wrapped, so that "3 min 20 s" stays on
	// one line.
	minWrapWidth = 20
	// overflowIndent is the indentation for cells that do not fit on their row's line.
	overflowIndent = "    "
)

// tableLayout lays out a table in a given width. Nothing is truncated, and words are never split,
// because users copy IDs and paths from tables. Long cells are wrapped at spaces. If the columns
// still do not fit, the last ones move to indented lines below each row.
type tableLayout struct {
	head    []string
	right   []bool     // whether each column is right-aligned
	rows    [][]string // escaped with Printable
	width   int        // of the terminal, in columns
	color   bool
	measure func(string) int // returns the width of a text
}

func (t *tableLayout) render() string {
	widths := t.columnWidths()
	var b strings.Builder
	t.writeRow(&b, t.head, widths, func(string, string) style { return styleBold })
	for _, row := range t.rows {
		t.writeRow(&b, row, widths, cellStyle)
		t.writeOverflow(&b, row, len(widths))
	}
	return b.String()
}

// columnWidths returns the widths of the leading columns that fit. There is always at least one.
func (t *tableLayout) columnWidths() []int {
	narrowest, widest := make([]int, len(t.head)), make([]int, len(t.head))
	for _, row := range append([][]string{t.head}, t.rows...) {
		for i, cell := range row {
			widest[i] = max(widest[i], t.measure(cell))
			for _, line := range t.wrapWords(cell, minWrapWidth) {
				narrowest[i] = max(narrowest[i], t.measure(line))
			}
		}
	}
	n, spare := 1, t.width-narrowest[0]
	for ; n < len(t.head) && spare >= len(columnGap)+narrowest[n]; n++ {
		spare -= len(columnGap) + narrowest[n]
	}
	widths := narrowest[:n]
	for spare > 0 && !slices.Equal(widths, widest[:n]) { // share the spare room evenly
		for i := range widths {
			if spare > 0 && widths[i] < widest[i] {
				widths[i]++
				spare--
			}
		}
	}
	return widths
}

func (t *tableLayout) writeRow(b *strings.Builder, row []string, widths []int, styleOf func(header, cell string) style) {
	cells, height := make([][]string, min(len(widths), len(row))), 1
	for i := range cells {
		cells[i] = t.wrapWords(row[i], widths[i])
		height = max(height, len(cells[i]))
	}
	for n := range height {
		parts := make([]string, len(cells))
		for i, lines := range cells {
			text := ""
			if n < len(lines) {
				text = lines[n]
			}
			pad := strings.Repeat(" ", max(0, widths[i]-t.measure(text)))
			if text = t.paint(text, styleOf(t.head[i], row[i])); t.right[i] {
				parts[i] = pad + text
			} else {
				parts[i] = text + pad
			}
		}
		b.WriteString(strings.TrimRight(strings.Join(parts, columnGap), " ") + "\n")
	}
}

// writeOverflow writes the cells from column first onward as "HEADER: value". It skips empty cells.
func (t *tableLayout) writeOverflow(b *strings.Builder, row []string, first int) {
	room := t.width - len(overflowIndent)
	var lines []string
	used := room // width of the last line
	for i := first; i < len(row); i++ {
		if row[i] == "" || row[i] == "-" {
			continue
		}
		text := row[i]
		if t.head[i] != "" {
			text = t.head[i] + ": " + text
		}
		for n, part := range t.wrapWords(text, room) {
			painted, width := t.paint(part, cellStyle(t.head[i], row[i])), t.measure(part)
			if used += len(columnGap) + width; n == 0 && used <= room {
				lines[len(lines)-1] += columnGap + painted
			} else {
				lines, used = append(lines, painted), width
			}
		}
	}
	for _, line := range lines {
		b.WriteString(overflowIndent + line + "\n")
	}
}

func (t *tableLayout) paint(text string, s style) string {
	if !t.color || s == "" || text == "" {
		return text
	}
	return "\x1b[" + string(s) + "m" + text + "\x1b[0m"
}

// cellStyle returns the color of a cell. Only status columns are colored, so that an object named
// "failed", for example, is not highlighted.
func cellStyle(header, cell string) style {
	switch header {
	case "ERROR", "LAST ERROR", "PROBLEMS":
		if cell != "-" {
			return styleRed
		}
	case "STATE", "HEALTH":
		switch word, _, _ := strings.Cut(strings.ToLower(cell), " "); word {
		case "ok", "active", "enabled":
			return styleGreen
		case "slow", "draining", "inactive", "disabled":
			return styleYellow
		case "unreachable", "offline", "full", "lost", "failed":
			return styleRed
		}
	}
	return ""
}

// wrapWords breaks text at spaces into lines of at most width columns. A longer word gets its own
// line.
func (t *tableLayout) wrapWords(text string, width int) (lines []string) {
	used := 0
	for word := range strings.SplitSeq(text, " ") {
		if used += 1 + t.measure(word); len(lines) > 0 && used <= width {
			lines[len(lines)-1] += " " + word
		} else {
			lines, used = append(lines, word), t.measure(word)
		}
	}
	return lines
}

// wideRunes holds the main blocks of characters that take two columns: CJK scripts and emoji.
var wideRunes = &unicode.RangeTable{
	R16: []unicode.Range16{{Lo: 0x1100, Hi: 0x115f, Stride: 1}, {Lo: 0x2e80, Hi: 0xa4cf, Stride: 1},
		{Lo: 0xac00, Hi: 0xd7a3, Stride: 1}, {Lo: 0xf900, Hi: 0xfaff, Stride: 1}, {Lo: 0xff01, Hi: 0xff60, Stride: 1}},
	R32: []unicode.Range32{{Lo: 0x1f300, Hi: 0x1faff, Stride: 1}, {Lo: 0x20000, Hi: 0x3fffd, Stride: 1}},
}

// displayWidth returns the number of terminal columns that text takes.
func displayWidth(text string) (width int) {
	for _, r := range text {
		switch {
		case unicode.In(r, unicode.Mn, unicode.Me):
		case unicode.Is(wideRunes, r):
			width += 2
		default:
			width++
		}
	}
	return width
}
