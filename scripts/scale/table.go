package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"text/tabwriter"
)

// maxGrowth is the factor by which the cost of a request or step may grow from the smallest store to
// the largest.
const maxGrowth = 1.5

// table holds the results, with one column per object count.
type table struct {
	columns []string
	rows    []string // in insertion order
	values  map[string][]string
	bounded map[string][]float64 // the values of the rows to which maxGrowth applies
}

func (t *table) addColumn(objects int, stats fillStats, results []result) {
	if stats.objects > 0 {
		results = append([]result{
			{name: "fill", unit: "objects per second", value: float64(stats.objects) / stats.took.Seconds()},
			{name: "fill", unit: "µs of CPU per object", value: float64(stats.cpu.Microseconds()) / float64(stats.objects)},
		}, results...)
	}
	if t.values == nil {
		t.values, t.bounded = map[string][]string{}, map[string][]float64{}
	}
	for _, r := range results {
		name := r.name + ", " + r.unit
		if t.values[name] == nil {
			t.rows = append(t.rows, name)
		}
		cells := t.values[name]
		for len(cells) < len(t.columns) {
			cells = append(cells, "")
		}
		t.values[name] = append(cells, formatValue(r.value))
		if r.bounded {
			t.bounded[name] = append(t.bounded[name], r.value)
		}
	}
	t.columns = append(t.columns, fmt.Sprint(objects))
}

// checkGrowth returns an error that lists the bounded rows whose last value is more than maxGrowth
// times their first.
func (t *table) checkGrowth() (err error) {
	for _, name := range t.rows {
		if v := t.bounded[name]; len(v) > 0 && v[len(v)-1] > maxGrowth*v[0] {
			err = errors.Join(err, fmt.Errorf("%s: grew from %s to %s, more than %g times", name, formatValue(v[0]), formatValue(v[len(v)-1]), maxGrowth))
		}
	}
	return err
}

// formatValue formats v with about three significant digits, without rounding the integer part.
func formatValue(v float64) string {
	for digits, least := range []float64{100, 10, 1} {
		if v >= least {
			return strconv.FormatFloat(v, 'f', digits, 64)
		}
	}
	return strconv.FormatFloat(v, 'f', 3, 64)
}

// String formats the table as Markdown.
func (t *table) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 1, ' ', 0)
	fmt.Fprintf(w, "| objects\t| %s\t|\n", strings.Join(t.columns, "\t| "))
	fmt.Fprintf(w, "|---%s|\n", strings.Repeat("\t|---", len(t.columns)))
	for _, name := range t.rows {
		cells := t.values[name]
		for len(cells) < len(t.columns) {
			cells = append(cells, "")
		}
		fmt.Fprintf(w, "| %s\t| %s\t|\n", name, strings.Join(cells, "\t| "))
	}
	_ = w.Flush() // Writing to a strings.Builder cannot fail.
	return b.String()
}
