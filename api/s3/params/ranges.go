package params

import (
	"strconv"
	"strings"

	"holdfast/api/s3/s3err"
	"holdfast/object"
)

// ParseRange parses a Range header with a single byte range (RFC 9110, section 14). It returns nil
// for a malformed value, a unit other than bytes, or multiple ranges. In these cases the whole
// object is served, which the RFC allows and which matches S3.
func ParseRange(v string) *object.Range {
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

// ParseCopyRange parses x-amz-copy-source-range, which must specify both the first and the last
// byte.
func ParseCopyRange(v string) (*object.Range, error) {
	r := ParseRange(v)
	if r == nil || r.IsSuffix || r.Last < 0 {
		return nil, s3err.BadArgument("The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the zero-based offsets of the first and last bytes to copy")
	}
	return r, nil
}
