package s3

import (
	"time"

	"holdfast/bucket/lifecycle"
	"holdfast/bucket/tagging"
	"holdfast/object"
)

// setExpirationHeader sets x-amz-expiration if a lifecycle rule will expire the given version,
// which must be the current one.
func (c *call) setExpirationHeader(h *headers, version *object.PutResult) {
	b, err := c.bucketInfo()
	if err != nil || len(b.Documents[settingLifecycle]) == 0 {
		return
	}
	config := c.s.rulesFor(b).lifecycle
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
func (c *call) setAbortHeaders(h *headers, initiated time.Time) {
	b, err := c.bucketInfo()
	if err != nil || len(b.Documents[settingLifecycle]) == 0 {
		return
	}
	if config := c.s.rulesFor(b).lifecycle; config != nil {
		if date, rule := config.AbortHeaders(c.key, initiated); date != "" {
			h.set("x-amz-abort-date", date)
			h.set("x-amz-abort-rule-id", rule)
		}
	}
}
