package object

import (
	"slices"
	"time"

	"holdfast/internal/kind"
)

var (
	errPreconditionFailed = kind.New(kind.PreconditionFailed, "At least one of the pre-conditions you specified did not hold")
	errNotModified        = kind.New(kind.NotModified, "Not Modified")
)

// check evaluates the conditions in the order defined by RFC 9110, section 13.2.2, where ETag
// conditions take precedence over dates. It returns nil, kind.PreconditionFailed or
// kind.NotModified.
func (c ReadCondition) check(info Info) error {
	seconds := info.Modified.Truncate(time.Second)
	switch {
	case len(c.IfMatch) > 0:
		if !matchesETag(c.IfMatch, info.ETag) {
			return errPreconditionFailed
		}
	case !c.IfUnmodifiedSince.IsZero():
		if seconds.After(c.IfUnmodifiedSince) {
			return errPreconditionFailed
		}
	}
	switch {
	case len(c.IfNoneMatch) > 0:
		if matchesETag(c.IfNoneMatch, info.ETag) {
			return errNotModified
		}
	case !c.IfModifiedSince.IsZero():
		if !seconds.After(c.IfModifiedSince) {
			return errNotModified
		}
	}
	return nil
}

// checkCopySource is like check, but reports an unmodified object as kind.PreconditionFailed.
func (c ReadCondition) checkCopySource(info Info) error {
	err := c.check(info)
	if kind.Is(err, kind.NotModified) {
		return kind.New(kind.PreconditionFailed, "At least one of the pre-conditions you specified did not hold")
	}
	return err
}

func matchesETag(list []string, etag string) bool {
	return slices.ContainsFunc(list, func(e string) bool { return e == "*" || e == etag })
}
