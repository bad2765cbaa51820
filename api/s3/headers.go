package s3

import (
	"net/http"
	"strings"
	"time"

	"holdfast/api/s3/bucketconfig"
	"holdfast/api/s3/checksums"
	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/lifecycle"
	"holdfast/bucket/tagging"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// checkHeaders performs the header validation that is common to all operations, and records whether
// the request uses SSE-C.
func (c *call) checkHeaders() error {
	size := len(c.r.URL.RawQuery)
	for name, values := range c.r.Header {
		for _, v := range values {
			size += len(name) + len(v) + len(": \r\n")
		}
		if strings.HasPrefix(name, params.PrefixAmz) {
			if err := c.keys.Detect(name); err != nil {
				return err
			}
		}
	}
	if size > maxHeaders {
		return s3err.Standard(kind.HeadersTooLarge)
	}
	if c.keys.CustomerSent && !c.s.overTLS(c.r) {
		return s3err.Standard(kind.SSECInsecure)
	}
	if v, ok := c.r.Header[headerRequestPayer]; ok && params.First(v) != "requester" {
		return s3err.BadArgument("Invalid value for x-amz-request-payer.")
	}
	return c.checkExpectedOwner()
}

// parseAttributes returns the attributes of a new object from the request headers.
func (c *call) parseAttributes(b *object.BucketInfo) (object.Attributes, error) {
	var a object.Attributes
	if err := params.RejectUnsupported(c.r.Header); err != nil {
		return a, err
	}
	a.Writer = writerID(&c.principal.Principal)
	if err := c.applyObjectACL(b, &a); err != nil {
		return a, err
	}
	if err := params.ParseObjectHeaders(&a, c.r.Header); err != nil {
		return a, err
	}
	var err error
	a.Protection, err = c.parseProtection(b)
	return a, err
}

// setChecksumHeaders adds a stored checksum to the response headers.
func setChecksumHeaders(h *headers, checksum *object.ChecksumValue) {
	if checksum == nil {
		return
	}
	if a := checksums.ByID(checksum.Algorithm); a != nil {
		h.set(a.WireName, checksum.Value)
		if checksum.Type != metapb.Checksum_UNSET {
			h.set("x-amz-checksum-type", checksum.Type.String())
		}
	}
}

// setValidatorHeaders sets the headers that identify a version, such as ETag and Last-Modified.
// They are also sent with a 304 response.
func setValidatorHeaders(h *headers, info *object.Info) {
	h.set("ETag", quoteETag(info.ETag))
	h.set("Last-Modified", info.Modified.UTC().Format(http.TimeFormat))
	if info.VersionID != "" {
		h.set("x-amz-version-id", info.VersionID)
	}
	if info.DeleteMarker {
		h.set("x-amz-delete-marker", "true")
	}
}

// setExpirationHeader sets x-amz-expiration if a lifecycle rule will expire the given version,
// which must be the current one.
func (c *call) setExpirationHeader(h *headers, version *object.PutResult) {
	b, err := c.bucketInfo()
	if err != nil || len(b.Documents[bucketconfig.SettingLifecycle]) == 0 {
		return
	}
	config := c.s.buckets.Rules(b).Lifecycle
	if config == nil {
		return
	}
	set, err := tagging.ParseHeader(version.Tags)
	if err != nil {
		return
	}
	if text := config.ExpirationHeader(&lifecycle.Version{Key: c.key, Size: version.Size, Tags: set, Modified: version.Modified, Current: true}); text != "" {
		h.set("x-amz-expiration", text)
	}
}

// setAbortHeaders sets the headers that state when a lifecycle rule will abort the multipart
// upload. It does nothing if no rule applies.
func setAbortHeaders(h *headers, config *lifecycle.Config, key string, initiated time.Time) {
	if config == nil {
		return
	}
	if date, rule := config.AbortHeaders(key, initiated); date != "" {
		h.set("x-amz-abort-date", date)
		h.set("x-amz-abort-rule-id", rule)
	}
}
