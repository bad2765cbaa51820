// Package params parses and validates the headers and query parameters of S3 requests. It does no
// I/O, and its results do not depend on the bucket or the caller. Header names must be canonical.
package params

import (
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"unicode/utf8"

	"holdfast/api/s3/s3err"
)

// First returns the first value of a header, or "".
func First(v []string) string {
	if len(v) == 0 {
		return ""
	}
	return v[0]
}

// IsTrue reports whether a request header has the value "true". It ignores case because older
// botocore releases send "True".
func IsTrue(h http.Header, name string) bool { return strings.EqualFold(First(h[name]), "true") }

// ValidHeaderName reports whether s is a valid header name (RFC 9110, section 5.6.2).
func ValidHeaderName(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune("!#$%&'*+-.^_`|~", c)
	})
}

// ValidHeaderValue reports whether s is safe as a response header value: valid UTF-8 without
// control characters other than tab.
func ValidHeaderValue(s string) bool {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < 0x20 && c != '\t' || c == 0x7f {
			return false
		}
	}
	return utf8.ValidString(s)
}

// ValidBucketName reports whether name follows the AWS rules for general purpose buckets ("Bucket
// naming rules" in the Amazon S3 User Guide). Reserved prefixes and suffixes are
// rejected only when a bucket is created.
func ValidBucketName(name string) bool {
	if len(name) < 3 || len(name) > 63 {
		return false
	}
	for i := 0; i < len(name); i++ {
		c := name[i]
		letter := 'a' <= c && c <= 'z' || '0' <= c && c <= '9'
		edge := i == 0 || i == len(name)-1
		switch {
		case letter:
		case edge, c != '-' && c != '.':
			return false
		case c == '.' && name[i-1] == '.':
			return false
		}
	}
	return !looksLikeIPv4(name)
}

func looksLikeIPv4(name string) bool {
	if strings.Count(name, ".") != 3 {
		return false
	}
	_, err := netip.ParseAddr(name)
	return err == nil || strings.Trim(name, "0123456789.") == ""
}

// NonNegative parses the integer value of a header or query parameter. It returns defaultValue if
// the value is empty.
func NonNegative(name, value string, defaultValue int) (int, error) {
	if value == "" {
		return defaultValue, nil
	}
	n, err := strconv.Atoi(value)
	if err != nil || n < 0 {
		return 0, s3err.InvalidValue(name, value, "Argument %s must be an integer between 0 and 2147483647", name)
	}
	return n, nil
}
