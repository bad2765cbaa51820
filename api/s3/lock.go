package s3

import (
	"net/http"
	"strconv"
	"time"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/lock"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/proto/metapb"
)

const headerLockBypass = "X-Amz-Bypass-Governance-Retention"

// requireObjectLock returns an error unless the bucket has object lock enabled.
func (c *call) requireObjectLock() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	return lock.CheckBucket(b.ObjectLock)
}

// getObjectRetention implements GetObjectRetention.
func (c *call) getObjectRetention(b *object.BucketInfo) error {
	if err := lock.CheckBucket(b.ObjectLock); err != nil {
		return err
	}
	i, err := c.statObject()
	if err != nil {
		return err
	}
	if toLockRetention(i.Retention).Mode == lock.NoMode {
		return s3err.Standard(kind.NoObjectLock)
	}
	c.sendSubresource(i.VersionID, toLockRetention(i.Retention))
	return nil
}

// putObjectRetention implements PutObjectRetention. It sets or extends the retention period of a
// version, or shortens the period if the retention mode allows that.
func (c *call) putObjectRetention() error {
	text, err := c.readBody(lock.MaxBytes, checksumRequired)
	if err != nil {
		return err
	}
	r, err := lock.ParseRetention(text, c.s.cfg.Now())
	if err != nil {
		return err
	}
	if err := c.requireObjectLock(); err != nil {
		return err
	}
	return c.updateObject(object.UpdateRequest{Retention: toStoredRetention(r), BypassGovernance: c.canBypassGovernance(c.key)}, eventLock, http.StatusOK)
}

// getObjectLegalHold implements GetObjectLegalHold.
func (c *call) getObjectLegalHold(b *object.BucketInfo) error {
	if err := lock.CheckBucket(b.ObjectLock); err != nil {
		return err
	}
	i, err := c.statObject()
	if err != nil {
		return err
	}
	if !i.LegalHold && !i.HoldReleased {
		return s3err.Standard(kind.NoObjectLock)
	}
	c.sendSubresource(i.VersionID, lock.Hold(i.LegalHold))
	return nil
}

// putObjectLegalHold places or removes a legal hold on a version.
func (c *call) putObjectLegalHold() error {
	text, err := c.readBody(lock.MaxBytes, checksumRequired)
	if err != nil {
		return err
	}
	hold, err := lock.ParseHold(text)
	if err != nil {
		return err
	}
	if err := c.requireObjectLock(); err != nil {
		return err
	}
	return c.updateObject(object.UpdateRequest{LegalHold: new(bool(hold))}, eventLock, http.StatusOK)
}

// parseProtection returns the retention and legal hold for a new version. If the headers specify no
// retention, the bucket's default retention applies. If that default cannot be parsed,
// parseProtection returns an error rather than let the object be stored unprotected.
func (c *call) parseProtection(b *object.BucketInfo) (object.Protection, error) {
	var p object.Protection
	h := params.Lock(c.r.Header)
	if h.IsSet() {
		if err := lock.CheckBucket(b.ObjectLock); err != nil {
			return p, err
		}
	}
	now := c.s.cfg.Now()
	r, hold, err := h.Parse(now)
	if err != nil {
		return p, err
	}
	if r.Mode == lock.NoMode && b.ObjectLock {
		if r, err = c.s.buckets.DefaultRetention(b); err != nil {
			return p, err
		}
	}
	p.LegalHold = bool(hold)
	p.HoldReleased = h.Hold != "" && !p.LegalHold
	if r.Mode != lock.NoMode {
		p.Retention = toStoredRetention(r)
	}
	return p, nil
}

// requireChecksumForLock rejects an upload that is protected by object lock but has neither
// Content-MD5 nor a checksum. AWS does the same.
func requireChecksumForLock(attrs *object.Attributes, body *uploadBody) error {
	if (toLockRetention(attrs.Retention).Mode != lock.NoMode || attrs.LegalHold) && body.md5 == nil && body.checksum == nil {
		return s3err.BadRequest("Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters")
	}
	return nil
}

// setLockHeaders adds a version's retention and legal hold to the response.
func (c *call) setLockHeaders(h *headers, p *object.Protection) {
	if r := toLockRetention(p.Retention); r.Mode != lock.NoMode && c.maySeeLock(policy.GetObjectRetention) {
		h.set("x-amz-object-lock-mode", string(r.Mode))
		h.set("x-amz-object-lock-retain-until-date", r.Date())
	}
	if (p.LegalHold || p.HoldReleased) && c.maySeeLock(policy.GetObjectLegalHold) {
		h.set("x-amz-object-lock-legal-hold", lock.Hold(p.LegalHold).String())
	}
}

// maySeeLock reports whether a GET or HEAD response may include a lock setting. MinIO requires the
// action that reads the setting, so its policies do too.
func (c *call) maySeeLock(action string) bool {
	b, err := c.bucketInfo()
	if err != nil {
		return false
	}
	p := policy.Policies{Identity: c.principal.Policies, Session: c.principal.Session, Bucket: c.s.buckets.Rules(b).Policy}
	restricted := c.sourceCluster == nil && (bool(c.s.cfg.MinIOMode) || p.HasMinIOMeaning())
	return !restricted || c.authorizeKeyAction(action, authz.ScopeKey, c.key) == nil
}

// toLockRetention converts a stored retention to its API form. toStoredRetention is the inverse.
func toLockRetention(r *object.Retention) lock.Retention {
	if r == nil {
		return lock.Retention{}
	}
	switch r.Mode {
	case metapb.Retention_GOVERNANCE:
		return lock.Retention{Mode: lock.Governance, Until: r.Until}
	case metapb.Retention_COMPLIANCE:
		return lock.Retention{Mode: lock.Compliance, Until: r.Until}
	}
	return lock.Retention{}
}

func toStoredRetention(r lock.Retention) *object.Retention {
	stored := &object.Retention{Until: r.Until}
	switch r.Mode {
	case lock.Governance:
		stored.Mode = metapb.Retention_GOVERNANCE
	case lock.Compliance:
		stored.Mode = metapb.Retention_COMPLIANCE
	}
	return stored
}

// lockConditionKey returns the value of an s3:object-lock-* condition key from the request's
// headers or body.
func (c *call) lockConditionKey(key string) []string {
	now, h := c.s.cfg.Now(), params.Lock(c.r.Header)
	switch c.route.op {
	case "PutObjectRetention":
		text, err := c.readBodyOnce(lock.MaxBytes, checksumRequired)
		if err != nil {
			return nil // the handler reports the error
		}
		r, err := lock.ParseRetention(text, now)
		if err != nil || r.Mode == lock.NoMode {
			return nil
		}
		h = lock.Headers{Mode: string(r.Mode), Until: r.Date()}
	case "PutObjectLegalHold":
		text, err := c.readBodyOnce(lock.MaxBytes, checksumRequired)
		if err != nil {
			return nil
		}
		hold, err := lock.ParseHold(text)
		if err != nil {
			return nil
		}
		h = lock.Headers{Hold: hold.String()}
	}
	switch key {
	case "s3:object-lock-mode":
		return sliceIfNotEmpty(h.Mode)
	case "s3:object-lock-legal-hold":
		return sliceIfNotEmpty(h.Hold)
	case "s3:object-lock-retain-until-date":
		return sliceIfNotEmpty(h.Until)
	}
	r, _, err := h.Parse(now)
	if err != nil || r.Mode == lock.NoMode {
		return nil
	}
	days := (r.Until.Sub(now) + 24*time.Hour - 1) / (24 * time.Hour)
	return []string{strconv.FormatInt(int64(days), 10)}
}
