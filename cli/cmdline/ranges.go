package cmdline

import (
	"fmt"
	"strconv"
	"strings"
)

// maxExpandedPaths limits range expansion, so that a typo cannot generate millions of paths. The
// limit is higher than the number of drives in any real machine.
const maxExpandedPaths = 1024

// ExpandRanges expands MinIO-style ranges, so that /mnt/disk{1...4} yields four paths. The bounds
// are numbers or single letters. Numbers are zero-padded if the lower bound has a leading zero. The
// shell form {1..4} is also accepted, and a path may contain several ranges.
func ExpandRanges(path string) ([]string, error) {
	before, rest, ok := strings.Cut(path, "{")
	text, after, closed := strings.Cut(rest, "}")
	if !ok || !closed || !strings.Contains(text, "..") {
		return []string{path}, nil
	}
	from, to, ok := strings.Cut(text, "...")
	if !ok {
		from, to, _ = strings.Cut(text, "..")
	}
	names, err := rangeValues(strings.TrimSpace(from), strings.TrimSpace(to))
	if err != nil {
		return nil, fmt.Errorf("{%s} in %q: %w", text, path, err)
	}
	ends, err := ExpandRanges(after)
	if err != nil {
		return nil, err
	}
	if len(names)*len(ends) > maxExpandedPaths {
		return nil, fmt.Errorf("%q expands to more than %d directories", path, maxExpandedPaths)
	}
	var all []string
	for _, name := range names {
		for _, end := range ends {
			all = append(all, before+name+end)
		}
	}
	return all, nil
}

// rangeValues returns the numbers or letters in the inclusive range [first, last].
func rangeValues(first, last string) (values []string, err error) {
	low, err := strconv.ParseUint(first, 10, 31)
	high, err2 := strconv.ParseUint(last, 10, 31)
	if err == nil && err2 == nil {
		if low > high || high-low >= maxExpandedPaths {
			return nil, fmt.Errorf("invalid range: must be ascending with at most %d values (for example, 1...4)", maxExpandedPaths)
		}
		width := 0
		if first[0] == '0' {
			width = len(first)
		}
		for n := low; n <= high; n++ {
			values = append(values, fmt.Sprintf("%0*d", width, n))
		}
		return values, nil
	}
	if len(first) != 1 || len(last) != 1 || first > last || !areSameCaseLetters(first[0], last[0]) {
		return nil, fmt.Errorf("invalid range: use numbers such as 1...4, or letters such as a...f")
	}
	for c := first[0]; c <= last[0]; c++ {
		values = append(values, string(rune(c)))
	}
	return values, nil
}

func areSameCaseLetters(a, b byte) bool {
	isLower := func(c byte) bool { return 'a' <= c && c <= 'z' }
	isUpper := func(c byte) bool { return 'A' <= c && c <= 'Z' }
	return isLower(a) && isLower(b) || isUpper(a) && isUpper(b)
}
