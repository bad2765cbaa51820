package params

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/s3err"
	"holdfast/api/s3/s3xml"
	"holdfast/internal/kind"
	"holdfast/object"
)

// ReadCondition parses the four conditional headers of a read. If prefix is not empty, it
// parses the conditions on a copy source instead. If both an ETag condition and the corresponding
// date condition are present, the date condition is ignored (RFC 9110, section 13.2.2).
func ReadCondition(h http.Header, prefix string, now time.Time) object.ReadCondition {
	var rc object.ReadCondition
	if v := h[prefix+"If-Match"]; len(v) > 0 {
		rc.IfMatch = ParseETagList(v, false)
	}
	if v := h[prefix+"If-None-Match"]; len(v) > 0 {
		rc.IfNoneMatch = ParseETagList(v, true)
	}
	if len(rc.IfMatch) == 0 {
		rc.IfUnmodifiedSince = parseHTTPTime(First(h[prefix+"If-Unmodified-Since"]))
	}
	if len(rc.IfNoneMatch) == 0 {
		rc.IfModifiedSince = parseHTTPTime(First(h[prefix+"If-Modified-Since"]))
		if rc.IfModifiedSince.After(now) { // like AWS, ignore dates in the future
			rc.IfModifiedSince = time.Time{}
		}
	}
	return rc
}

// parseHTTPTime parses an HTTP date. It returns the zero time if s is invalid, because RFC 9110
// requires such headers to be ignored.
func parseHTTPTime(s string) time.Time {
	if s == "" {
		return time.Time{}
	}
	t, _ := http.ParseTime(s) // zero if s is invalid
	return t
}

// ParseETagList splits If-Match or If-None-Match values into unquoted ETags. Like S3, it also
// accepts ETags without quotes. If allowWeak is set, as it is for If-None-Match, the W/ prefix of a
// weak ETag is removed. Otherwise the prefix is kept, so that a weak ETag matches no object.
func ParseETagList(values []string, allowWeak bool) []string {
	var list []string
	for _, v := range values {
		for v = strings.TrimSpace(v); v != ""; v = strings.TrimLeft(v, " \t,") {
			var tag string
			tag, v = nextETag(v)
			if rest, isWeak := strings.CutPrefix(tag, "W/"); isWeak && allowWeak {
				tag = rest
			}
			if tag = strings.TrimSpace(tag); tag != "" {
				list = append(list, s3xml.UnquoteETag(tag))
			}
		}
	}
	return list
}

// nextETag splits the first ETag off a comma-separated list. A comma inside quotes is part of the
// ETag.
func nextETag(v string) (tag, rest string) {
	quoted := false
	for i := 0; i < len(v); i++ {
		switch {
		case v[i] == '"':
			quoted = !quoted
		case v[i] == ',' && !quoted:
			return v[:i], v[i+1:]
		}
	}
	return v, ""
}

// Conditional headers of writes and deletes.
const (
	IfMatch     = authz.HeaderIfMatch
	IfNoneMatch = "If-None-Match"
)

// UnsupportedConditionError returns the AWS error for a conditional header that writes do not support.
// The reason also appears in the error message, because clients do not display the error's details.
func UnsupportedConditionError(header, reason string) error {
	return kind.WithDetails(kind.New(kind.NotImplemented, "A header you provided implies functionality that is not implemented. %s", reason),
		"Header", header, "additionalMessage", reason)
}

func unsupportedConditionValueError(name string) error {
	return UnsupportedConditionError(name, "We don't accept the provided value of "+name+" header for this API")
}

// parseSingleETag parses the If-Match header of a write or delete, which must be one ETag or "*".
func parseSingleETag(values []string) (string, error) {
	list := ParseETagList(values, false)
	switch {
	case len(list) != 1:
		return "", unsupportedConditionValueError(IfMatch)
	case !ValidHeaderValue(list[0]):
		return "", s3err.BadArgument("%s contains characters that are not valid in an ETag.", IfMatch)
	}
	return list[0], nil
}

// WriteCondition parses the condition of a write: either If-None-Match with "*" or If-Match
// with an ETag or "*". Policies that prevent overwrites check only that the header is present, so
// other values of If-None-Match are rejected. "If-Match: *" does not satisfy such a policy.
func WriteCondition(h http.Header) (object.Condition, error) {
	var cond object.Condition
	match, noneMatch := h[IfMatch], h[IfNoneMatch]
	for _, name := range []string{"If-Modified-Since", "If-Unmodified-Since"} {
		if _, ok := h[name]; ok {
			return cond, s3err.NotImplemented(name + " on a write")
		}
	}
	switch {
	case len(match) > 0 && len(noneMatch) > 0:
		return cond, UnsupportedConditionError(IfMatch+","+IfNoneMatch, "Multiple conditional request headers present in the request")
	case len(noneMatch) > 0:
		if len(noneMatch) > 1 || strings.TrimSpace(noneMatch[0]) != "*" {
			return cond, unsupportedConditionValueError(IfNoneMatch)
		}
		cond.IfNoneMatch = "*"
	case len(match) > 0:
		var err error
		if cond.IfMatch, err = parseSingleETag(match); err != nil {
			return cond, err
		}
	}
	return cond, nil
}

// DeleteCondition parses the conditional headers of a delete.
func DeleteCondition(h http.Header) (object.Condition, error) {
	var cond object.Condition
	if v := h[IfMatch]; len(v) > 0 {
		var err error
		if cond.IfMatch, err = parseSingleETag(v); err != nil {
			return cond, err
		}
	}
	if _, ok := h[IfNoneMatch]; ok {
		return cond, s3err.NotImplemented(IfNoneMatch + " on a delete")
	}
	if v := First(h[authz.HeaderIfModified]); v != "" {
		if cond.IfLastModified = parseHTTPTime(v); cond.IfLastModified.IsZero() {
			return cond, s3err.BadArgument("x-amz-if-match-last-modified-time must be an HTTP date.")
		}
	}
	if v := First(h[authz.HeaderIfSize]); v != "" {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 0 {
			return cond, s3err.BadArgument("x-amz-if-match-size must be a size in bytes.")
		}
		cond.IfSize = &n
	}
	return cond, nil
}

// ComparesContent reports whether the result of a conditional delete reveals information that
// requires read permission.
func ComparesContent(cond *object.Condition) bool {
	return cond.IfMatch != "" && cond.IfMatch != "*" || cond.IfSize != nil || !cond.IfLastModified.IsZero()
}

// RejectMFA rejects requests with x-amz-mfa. MFA delete is not implemented, and ignoring the
// header would silently drop a safeguard.
func RejectMFA(h http.Header) error {
	if _, ok := h["X-Amz-Mfa"]; ok {
		return s3err.NotImplemented("MFA delete (x-amz-mfa)")
	}
	return nil
}
