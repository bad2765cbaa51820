package s3

import (
	"net/http"
	"strconv"
	"time"

	"holdfast/bucket/lock"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// Object lock request headers.
const (
	headerLockEnabled = "X-Amz-Bucket-Object-Lock-Enabled"
	headerLockMode    = "X-Amz-Object-Lock-Mode"
	headerLockUntil   = "X-Amz-Object-Lock-Retain-Until-Date"
	headerLockHold    = "X-Amz-Object-Lock-Legal-Hold"
	headerLockBypass  = "X-Amz-Bypass-Governance-Retention"
)

func showLock(b *object.BucketInfo) (xmlio.Writable, error) {
	if !b.ObjectLock {
		return nil, plain(kind.NoBucketLock)
	}
	return &lock.Config{}, nil
}

// onPutLockConfig enables object lock. Like AWS since 2023, it allows this on an existing bucket
// that has versioning enabled.
func changeLock(_ *call, b *object.BucketInfo, _ xmlio.Writable, to *object.BucketChange) error {
	to.ObjectLock = true
	if b.ObjectLock {
		return nil
	}
	return lock.CheckEnable(versioningOf(b))
}

// requireObjectLock returns an error unless the bucket has object lock enabled.
func (c *call) lockedBucket() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	return lock.CheckBucket(b.ObjectLock)
}

// getObjectRetention implements GetObjectRetention.
func (c *call) getObjectRetention() error {
	if err := c.lockedBucket(); err != nil {
		return err
	}
	i, err := c.stat()
	if err != nil {
		return err
	}
	if retentionOf(i.Retention).Mode == lock.NoMode {
		return plain(kind.NoObjectLock)
	}
	c.echoVersion(i.VersionID)
	c.sendDocument([]byte(xmlio.Document(retentionOf(i.Retention))))
	return nil
}

// putObjectRetention sets or extends the retention of a version, or shortens it where that is
// allowed.
func (c *call) putObjectRetention() error {
	text, err := c.readBody(lock.MaxBytes, claimsRequired)
	if err != nil {
		return err
	}
	r, err := lock.ParseRetention(text, c.s.cfg.Now())
	if err != nil {
		return err
	}
	if err := c.lockedBucket(); err != nil {
		return err
	}
	if err := c.update(object.UpdateRequest{Retention: recordOf(r), BypassGovernance: c.mayBypass(c.key), Announce: c.outgoing(c.key, eventLock, "")}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusOK)
	return nil
}

// getObjectLegalHold implements GetObjectLegalHold.
func (c *call) getObjectLegalHold() error {
	if err := c.lockedBucket(); err != nil {
		return err
	}
	i, err := c.stat()
	if err != nil {
		return err
	}
	if !i.LegalHold && !i.HoldReleased {
		return plain(kind.NoObjectLock)
	}
	c.echoVersion(i.VersionID)
	c.sendDocument([]byte(xmlio.Document(lock.Hold(i.LegalHold))))
	return nil
}

// putObjectLegalHold places or removes a legal hold on a version.
func (c *call) putObjectLegalHold() error {
	text, err := c.readBody(lock.MaxBytes, claimsRequired)
	if err != nil {
		return err
	}
	hold, err := lock.ParseHold(text)
	if err != nil {
		return err
	}
	if err := c.lockedBucket(); err != nil {
		return err
	}
	on := bool(hold)
	if err := c.update(object.UpdateRequest{LegalHold: &on, Announce: c.outgoing(c.key, eventLock, "")}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusOK)
	return nil
}

// parseProtection returns the retention and legal hold for a new version. If the headers specify no
// retention, the bucket default applies. An unreadable default is an error, so that the object is
// not stored unprotected.
func (c *call) protection() (object.Protection, error) {
	var p object.Protection
	h := c.lockHeaders()
	b, err := c.bucketInfo()
	if err != nil {
		return p, err
	}
	if h.Any() {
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
		if r, err = defaultRetention(b, c); err != nil {
			return p, err
		}
	}
	p.LegalHold = bool(hold)
	p.HoldReleased = h.Hold != "" && !p.LegalHold
	if r.Mode != lock.NoMode {
		p.Retention = recordOf(r)
	}
	return p, nil
}

func defaultRetention(b *object.BucketInfo, c *call) (lock.Retention, error) {
	doc := b.Documents[settingLock]
	if len(doc) == 0 {
		return lock.Retention{}, nil
	}
	config, err := lock.Parse(string(doc))
	if err != nil {
		return lock.Retention{}, kind.Wrap(kind.Damaged, err, "the object lock configuration of bucket %q cannot be read", b.Name)
	}
	// the creation time guards against a clock that is set too early
	return config.Default.Retention(c.s.cfg.Now(), b.Created), nil
}

// requireChecksumForLock rejects an upload that has object lock protection but neither Content-MD5
// nor a checksum, as AWS does.
func checkLockClaims(a *object.Attributes, u *received) error {
	if (retentionOf(a.Retention).Mode != lock.NoMode || a.LegalHold) && u.md5 == nil && u.checksum == nil {
		return badRequest("Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters")
	}
	return nil
}

// setLockHeaders adds a version's retention and legal hold to the response.
func echoLock(h *headers, p *object.Protection) {
	if r := retentionOf(p.Retention); r.Mode != lock.NoMode {
		h.set("x-amz-object-lock-mode", string(r.Mode))
		h.set("x-amz-object-lock-retain-until-date", r.Date())
	}
	if p.LegalHold || p.HoldReleased {
		h.set("x-amz-object-lock-legal-hold", lock.Hold(p.LegalHold).String())
	}
}

// toLockRetention converts a stored retention to its API form. toStoredRetention is the inverse.

func retentionOf(r *object.Retention) lock.Retention {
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

func recordOf(r lock.Retention) *object.Retention {
	to := &object.Retention{Until: r.Until}
	switch r.Mode {
	case lock.Governance:
		to.Mode = metapb.Retention_GOVERNANCE
	case lock.Compliance:
		to.Mode = metapb.Retention_COMPLIANCE
	}
	return to
}

// lockConditionKey returns the value of an s3:object-lock-* condition key from the request's
// headers or body.
func (c *call) lockKey(key string) []string {
	now, h := c.s.cfg.Now(), c.lockHeaders()
	switch c.route.op {
	case "PutObjectRetention":
		text, err := c.bodyToDecide(lock.MaxBytes, claimsRequired)
		if err != nil {
			return nil // the handler reports the error
		}
		r, err := lock.ParseRetention(text, now)
		if err != nil || r.Mode == lock.NoMode {
			return nil
		}
		h = lock.Headers{Mode: string(r.Mode), Until: r.Date()}
	case "PutObjectLegalHold":
		text, err := c.bodyToDecide(lock.MaxBytes, claimsRequired)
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
		return some(h.Mode)
	case "s3:object-lock-legal-hold":
		return some(h.Hold)
	case "s3:object-lock-retain-until-date":
		return some(h.Until)
	}
	r, _, err := h.Parse(now)
	if err != nil || r.Mode == lock.NoMode {
		return nil
	}
	days := (r.Until.Sub(now) + 24*time.Hour - 1) / (24 * time.Hour)
	return []string{strconv.FormatInt(int64(days), 10)}
}
