package display

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"time"

	"holdfast/internal/quantity"
)

// Bytes formats n with a binary unit, such as "1.50 GiB".
func Bytes(n int64) string { return quantity.FormatBytes(n) }

// Rate formats a rate of n bytes per second.
func Rate(n int64) string { return Bytes(n) + "/s" }

// Count formats n with thousands separators.
func Count(n int64) string {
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

// Duration formats d using at most its two most significant units, such as "3 min 20 s".
func Duration(d time.Duration) string {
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

// Timestamp formats t in UTC, to the minute.
func Timestamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// OptionalTimestamp is like Timestamp, but returns "-" for the zero time.
func OptionalTimestamp(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return Timestamp(t)
}

// Plural returns n followed by noun, adding an "s" unless n is 1.
func Plural[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return Count(int64(n)) + " " + noun + "s"
}

// ShortID returns the first eight characters of id, for display.
func ShortID(id string) string { return id[:min(8, len(id))] }

// OrDash returns text, or "-" if text is empty.
func OrDash(text string) string { return cmp.Or(text, "-") }

// PrintList prints items as a bulleted list under heading. It prints nothing if there are no items.
func PrintList(w io.Writer, heading string, items []string) {
	if len(items) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", heading)
	for _, item := range items {
		fmt.Fprintf(w, "  - %s\n", Printable(item))
	}
}

// ZonedTime formats t in the local zone, with its offset. cmdline.ParseTimeArg accepts the result on
// any machine.
func ZonedTime(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 -0700 MST") }
