package s3

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/s3xml"
	"holdfast/internal/kind"
	"holdfast/object"
)

// parseReadCondition parses the four conditional headers of a read. If prefix is not empty, it
// parses the conditions on a copy source instead. If both an ETag condition and the corresponding
// date condition are present, the date condition is ignored (RFC 9110, section 13.2.2).
func (c *call) parseReadCondition(prefix string) object.ReadCondition {
	var rc object.ReadCondition
	h := c.r.Header
	if v := h[prefix+"If-Match"]; len(v) > 0 {
		rc.IfMatch = parseETagList(v, false)
	}
	if v := h[prefix+"If-None-Match"]; len(v) > 0 {
		rc.IfNoneMatch = parseETagList(v, true)
	}
	if len(rc.IfMatch) == 0 {
		rc.IfUnmodifiedSince = parseHTTPTime(firstValue(h[prefix+"If-Unmodified-Since"]))
	}
	if len(rc.IfNoneMatch) == 0 {
		rc.IfModifiedSince = parseHTTPTime(firstValue(h[prefix+"If-Modified-Since"]))
		if rc.IfModifiedSince.After(c.s.cfg.Now()) { // like AWS, ignore dates in the future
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
	t, err := http.ParseTime(s)
	if err != nil {
		return time.Time{}
	}
	return t
}

// parseETagList splits If-Match or If-None-Match values into unquoted ETags. Like S3, it also
// accepts ETags without quotes. If allowWeak is set, as it is for If-None-Match, the W/ prefix of a
// weak ETag is removed. Otherwise the prefix is kept, so that a weak ETag matches no object.
func parseETagList(values []string, allowWeak bool) []string {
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
	ifMatch     = authz.HeaderIfMatch
	ifNoneMatch = "If-None-Match"
	ifModified  = authz.HeaderIfModified
	ifSize      = authz.HeaderIfSize
)

// unsupportedConditionError returns the AWS error for a conditional header that writes do not support.
// The reason also appears in the error message, because clients do not display the error's details.
func unsupportedConditionError(header, reason string) error {
	return kind.WithDetails(kind.New(kind.NotImplemented, "A header you provided implies functionality that is not implemented. %s", reason), "Header", header, "additionalMessage", reason)
}

func unsupportedConditionValueError(name string) error {
	return unsupportedConditionError(name, "We don't accept the provided value of "+name+" header for this API")
}

// parseSingleETag parses the If-Match header of a write or delete, which must be one ETag or "*".
func parseSingleETag(values []string) (string, error) {
	list := parseETagList(values, false)
	switch {
	case len(list) != 1:
		return "", unsupportedConditionValueError(ifMatch)
	case !validHeaderValue(list[0]):
		return "", badArgument("%s contains characters that are not valid in an ETag.", ifMatch)
	}
	return list[0], nil
}

// parseWriteCondition parses the condition of a write: either If-None-Match with "*" or If-Match
// with an ETag or "*". Policies that prevent overwrites check only that the header is present, so
// other values of If-None-Match are rejected. For "If-Match: *", see ifMatchConditionKey.
func (c *call) parseWriteCondition() (object.Condition, error) {
	var cond object.Condition
	match, noneMatch := c.r.Header[ifMatch], c.r.Header[ifNoneMatch]
	for _, name := range []string{"If-Modified-Since", "If-Unmodified-Since"} {
		if _, ok := c.r.Header[name]; ok {
			return cond, notImplemented(name + " on a write")
		}
	}
	switch {
	case len(match) > 0 && len(noneMatch) > 0:
		return cond, unsupportedConditionError(ifMatch+","+ifNoneMatch, "Multiple conditional request headers present in the request")
	case len(noneMatch) > 0:
		if len(noneMatch) > 1 || strings.TrimSpace(noneMatch[0]) != "*" {
			return cond, unsupportedConditionValueError(ifNoneMatch)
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

// parseDeleteCondition parses the conditional headers of a delete.
func (c *call) parseDeleteCondition() (object.Condition, error) {
	var cond object.Condition
	if v := c.r.Header[ifMatch]; len(v) > 0 {
		var err error
		if cond.IfMatch, err = parseSingleETag(v); err != nil {
			return cond, err
		}
	}
	if _, ok := c.r.Header[ifNoneMatch]; ok {
		return cond, notImplemented(ifNoneMatch + " on a delete")
	}
	if v := c.header(ifModified); v != "" {
		if cond.IfLastModified = parseHTTPTime(v); cond.IfLastModified.IsZero() {
			return cond, badArgument("x-amz-if-match-last-modified-time must be an HTTP date.")
		}
	}
	if v := c.header(ifSize); v != "" {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 0 {
			return cond, badArgument("x-amz-if-match-size must be a size in bytes.")
		}
		cond.IfSize = &n
	}
	return cond, nil
}

// comparesContent reports whether the result of a conditional delete reveals information that
// requires read permission.
func (c *call) comparesContent() bool {
	cond, err := c.parseDeleteCondition()
	return err == nil && comparesContent(&cond) // an invalid condition fails the delete before any comparison
}

func comparesContent(cond *object.Condition) bool {
	return cond.IfMatch != "" && cond.IfMatch != "*" || cond.IfSize != nil || !cond.IfLastModified.IsZero()
}
