package s3

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"holdfast/bucket/logging"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/object"
)

const (
	// maxLoggedURI and maxLoggedText are the maximum lengths, in bytes, of the URI and of the other
	// strings in an access log record.
	maxLogged     = 8 << 10
	maxLoggedText = 1 << 10
	// bucketLookupTimeout limits the bucket lookup that is needed to log a rejected request. The
	// bucket is almost always cached.
	lookPatience = 200 * time.Millisecond
)

// recordRequest writes a finished request to the audit log and to the access logs of its buckets.
// If it returns an error, the client must not receive a success response.
func (s *Server) note(c *call) error {
	audits := s.cfg.Audit.On() && !c.other
	bucket, source := c.loggedBucket(), c.loggedSource()
	if !audits && bucket == nil && source == nil {
		return nil
	}
	e := c.entry()
	if bucket != nil {
		c.logAccess(bucket, e)
	}
	if source != nil {
		c.logSource(source, e)
	}
	if !audits {
		return nil
	}
	return s.audit(c, e)
}

// loggedBucket returns the request's bucket if it has access logging enabled, and nil otherwise.
func (c *call) loggedBucket() *object.BucketInfo {
	if c.s.cfg.AccessLogs == nil || c.bucket == "" || c.other {
		return nil
	}
	b := c.looked
	// the request was rejected before the bucket lookup
	if b == nil && c.route.op != "CreateBucket" && validBucket(c.bucket) && !kind.Is(c.err, kind.NoSuchBucket) {
		b = c.lookBriefly(c.bucket)
	}
	return hasLog(b)
}

// loggedSource returns the source bucket of a copy if it has access logging enabled, and nil
// otherwise.
func (c *call) loggedSource() *object.BucketInfo {
	if c.s.cfg.AccessLogs == nil || !c.copies() || c.who == nil {
		return nil
	}
	src, err := parseCopySource(c.header(headerCopySource))
	if err != nil || !validBucket(src.Bucket) {
		return nil
	}
	return hasLog(c.lookBriefly(src.Bucket))
}

func (c *call) copies() bool { return c.route.op == "CopyObject" || c.route.op == "UploadPartCopy" }

func hasLog(b *object.BucketInfo) *object.BucketInfo {
	if b == nil || len(b.Documents[settingLogging]) == 0 {
		return nil
	}
	return b
}

func (c *call) lookBriefly(bucket string) *object.BucketInfo {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), lookPatience)
	defer cancel()
	b, err := c.s.cfg.Engine.HeadBucket(ctx, bucket)
	if err != nil {
		return nil
	}
	return &b
}

// logAccess adds the request to the access log of its bucket. For DeleteObjects it also adds one
// record per object.
func (c *call) logAccess(b *object.BucketInfo, e *audit.Entry) {
	config, document := c.s.rulesOf(b).logging, string(b.Documents[settingLogging])
	if config == nil {
		return
	}
	r := c.record(b, e)
	c.s.cfg.AccessLogs.Add(config, document, r)
	for i := range c.doomed {
		d := &c.doomed[i]
		one := partOf(r, "BATCH.DELETE.OBJECT", d.Key, d.VersionID)
		if one.Status = http.StatusNoContent; d.err != nil {
			refused := answer(d.err)
			one.Status, one.Error = refused.status, refused.code
		}
		c.s.cfg.AccessLogs.Add(config, document, one)
	}
}

// logCopySource records the read side of a copy in the access log of the source bucket.
func (c *call) logSource(b *object.BucketInfo, e *audit.Entry) {
	config := c.s.rulesOf(b).logging
	if config == nil || e.API.Source == nil {
		return
	}
	r := partOf(c.record(b, e), operation(c)+"_GET", e.API.Source.Object, e.API.Source.VersionID)
	c.s.cfg.AccessLogs.Add(config, string(b.Documents[settingLogging]), r)
}

// subRecord returns the log record for one sub-operation of a request. As on AWS, it omits the
// fields that describe the request as a whole.
func partOf(whole *logging.Record, operation, key, version string) *logging.Record {
	r := *whole
	r.Operation, r.Key, r.VersionID = operation, kind.Clip(key, object.MaxKeyLen), kind.Clip(version, maxVersionID)
	r.URI, r.Referer, r.UserAgent = "", "", ""
	r.Sent, r.Size, r.Total, r.Turn = logging.None, logging.None, logging.None, logging.None
	return &r
}

func (c *call) record(b *object.BucketInfo, e *audit.Entry) *logging.Record {
	r := &logging.Record{
		Owner: b.Owner, Bucket: b.Name, Time: c.began, RemoteIP: e.RemoteHost, RequestID: e.RequestID, Operation: operation(c), Key: kind.Clip(c.key, object.MaxKeyLen),
		Method: c.r.Method, URI: kind.Clip(c.r.RequestURI, maxLogged), Protocol: c.r.Proto, Status: e.API.StatusCode, Error: e.Error, Sent: e.API.Sent, Size: c.objectSize(),
		Total: time.Duration(e.API.TookNS).Milliseconds(), Turn: c.turnAround(), Referer: kind.Clip(c.r.Referer(), maxLoggedText), UserAgent: kind.Clip(c.r.UserAgent(), maxLoggedText),
		VersionID: kind.Clip(c.query.get("versionId"), maxVersionID), HostID: hostID, Host: kind.Clip(c.r.Host, maxLoggedText), TLS: c.r.TLS, ByACL: c.byACL,
	}
	if e.User == "" {
		return r
	}
	r.Requester = e.User
	if who := access.From(c.identity); who.Type == policy.Root && who.SessionARN == "" {
		r.Requester = who.CanonicalID
	}
	r.Signature, r.Authorised = "SigV4", "AuthHeader"
	if c.identity.Version != sigv4.VersionFour {
		r.Signature = "SigV2"
	}
	if c.identity.Presigned {
		r.Authorised = "QueryString"
	}
	return r
}

// turnaroundMillis returns the time from the end of the request to the start of the response, in
// milliseconds.
func (c *call) turnAround() int64 {
	from := c.began
	if c.wire.last.After(from) {
		from = c.wire.last
	}
	if c.w.first.IsZero() || c.w.first.Before(from) {
		return logging.None
	}
	return c.w.first.Sub(from).Milliseconds()
}

// objectSize returns the size in bytes of the object that the request wrote or read.
func (c *call) objectSize() int64 {
	if c.w.status >= http.StatusMultipleChoices {
		return logging.None
	}
	h, text := c.w.Header(), ""
	switch c.route.op {
	case opPutObject, "UploadPart":
		return c.payload.DecodedLength
	case "GetObject", "HeadObject":
		text = sent(h, "Content-Length")
		if _, size, ranged := strings.Cut(sent(h, "Content-Range"), "/"); ranged {
			text = size
		}
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	return logging.None
}

// loggedResources maps a sub-resource to its name in AWS access logs, where that is not simply the
// upper-case form.
var loggedResources = map[string]string{
	"policy": "BUCKETPOLICY", "versions": "BUCKETVERSIONS", "policyStatus": "POLICY_STATUS", "logging": "LOGGING_STATUS", "publicAccessBlock": "PUBLIC_ACCESS_BLOCK",
	"ownershipControls": "OWNERSHIP_CONTROLS", "requestPayment": "REQUEST_PAYMENT", "object-lock": "OBJECT_LOCK_CONFIGURATION", "delete": "MULTI_OBJECT_DELETE",
	"list-type": "BUCKET", "uploadId": "UPLOAD", "attributes": "OBJECT_ATTRIBUTES",
}

// logOperationName returns the operation name used in access logs, such as REST.PUT.PART.
func operation(c *call) string {
	switch c.route.op {
	case "CopyObject":
		return "REST.COPY.OBJECT"
	case "UploadPartCopy":
		return "REST.COPY.PART"
	case "UploadPart":
		return "REST.PUT.PART"
	case "PostObject":
		return "REST.POST.OBJECT"
	case "PreflightRequest":
		return "REST.OPTIONS.PREFLIGHT"
	}
	name, _, _ := strings.Cut(c.route.query, "=")
	resource := loggedResources[name]
	switch {
	case resource != "":
	case name == "" && c.level == levelObject:
		resource = "OBJECT"
	case name == "":
		resource = "BUCKET"
	default:
		resource = strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		if name == settingTagging && c.level == levelObject {
			resource = "OBJECT_TAGGING"
		}
	}
	return "REST." + c.r.Method + "." + resource
}
