package s3

import (
	"strconv"
	"strings"

	"holdfast/object"
)

// parseRange parses a Range header with a single byte range (RFC 9110, section 14). It returns nil
// for a malformed value, a unit other than bytes, or multiple ranges. In these cases the whole
// object is served, which the RFC allows and which matches S3.
func parseRange(v string) *object.Range {
	spec, ok := strings.CutPrefix(strings.TrimSpace(v), "bytes=")
	if !ok || strings.IndexByte(spec, ',') >= 0 {
		return nil
	}
	from, to, ok := strings.Cut(strings.TrimSpace(spec), "-")
	if !ok {
		return nil
	}
	from, to = strings.TrimSpace(from), strings.TrimSpace(to)
	if from == "" {
		n, ok := parsePosition(to)
		if !ok {
			return nil
		}
		return &object.Range{IsSuffix: true, Suffix: n}
	}
	r := &object.Range{Last: -1}
	if r.First, ok = parsePosition(from); !ok {
		return nil
	}
	if to != "" {
		if r.Last, ok = parsePosition(to); !ok || r.Last < r.First {
			return nil
		}
	}
	return r
}

// isSuffixOfEmptyObject reports whether r requests the last bytes of an empty object. Clients that
// read files from the end send such ranges, and AWS responds with the empty object. Any other range
// on an empty object fails with InvalidRange.
func isSuffixOfEmptyObject(r *object.Range, size int64) bool {
	return size == 0 && r.IsSuffix && r.Suffix > 0
}

// maxPosition is the maximum byte offset in a range. Larger offsets are clamped to it. It exceeds
// the size of any object.
const maxPosition = 1<<63 - 2

// parsePosition parses a non-empty string of decimal digits of any length.
func parsePosition(s string) (int64, bool) {
	if s == "" || strings.Trim(s, "0123456789") != "" {
		return 0, false
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil || n > maxPosition {
		return maxPosition, true
	}
	return n, true
}

// parseCopyRange parses x-amz-copy-source-range, which must specify both the first and the last
// byte.
func parseCopyRange(v string) (*object.Range, error) {
	r := parseRange(v)
	if r == nil || r.IsSuffix || r.Last < 0 {
		return nil, badArgument("The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the zero-based offsets of the first and last bytes to copy")
	}
	return r, nil
}

// formatContentRange returns the value of a Content-Range header.
func formatContentRange(first, length, size int64) string {
	b := append(make([]byte, 0, 64), "bytes "...)
	b = strconv.AppendInt(b, first, 10)
	b = append(b, '-')
	b = strconv.AppendInt(b, first+length-1, 10)
	b = append(b, '/')
	return string(strconv.AppendInt(b, size, 10))
}
