package s3

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"holdfast/api/s3/bucketconfig"
	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/logging"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/object"
)

const (
	// maxLoggedURI is the maximum length in bytes of the URI in an access log record. maxLoggedText
	// is the same limit for header values.
	maxLoggedURI  = 8 << 10
	maxLoggedText = 1 << 10
	// bucketLookupTimeout is the timeout for looking up a bucket in order to log a rejected
	// request. The bucket is almost always cached.
	bucketLookupTimeout = 200 * time.Millisecond
)

// recordRequest writes a finished request to the audit log and to the access logs of its buckets.
// If it returns an error, the client must not receive a success response.
func (s *Server) recordRequest(c *call) error {
	audits := s.cfg.Audit.Enabled() && !c.delegated
	bucket, source := c.loggedBucket(), c.loggedSourceBucket()
	if !audits && bucket == nil && source == nil {
		return nil
	}
	e := c.auditEntry()
	if bucket != nil {
		c.logAccess(bucket, e)
	}
	if source != nil {
		c.logCopySource(source, e)
	}
	if !audits {
		return nil
	}
	return s.writeAuditEntry(c, e)
}

// loggedBucket returns the request's bucket if it has access logging enabled, and nil otherwise.
func (c *call) loggedBucket() *object.BucketInfo {
	if c.s.cfg.AccessLogs == nil || c.bucket == "" || c.delegated {
		return nil
	}
	b := c.cachedBucket
	// the request was rejected before the bucket lookup
	if b == nil && c.route.op != "CreateBucket" && params.ValidBucketName(c.bucket) && !kind.Is(c.err, kind.NoSuchBucket) {
		b = c.tryLookupBucket(c.bucket)
	}
	return bucketIfLogged(b)
}

// loggedSourceBucket returns the source bucket of a copy if it has access logging enabled, and nil
// otherwise.
func (c *call) loggedSourceBucket() *object.BucketInfo {
	if c.s.cfg.AccessLogs == nil || !c.route.isCopy() || c.principal == nil {
		return nil
	}
	src, err := params.ParseCopySource(c.header(params.HeaderCopySource))
	if err != nil || !params.ValidBucketName(src.Bucket) {
		return nil
	}
	return bucketIfLogged(c.tryLookupBucket(src.Bucket))
}

func bucketIfLogged(b *object.BucketInfo) *object.BucketInfo {
	if b == nil || len(b.Documents[object.DocumentLogging]) == 0 {
		return nil
	}
	return b
}

func (c *call) tryLookupBucket(bucket string) *object.BucketInfo {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), bucketLookupTimeout)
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
	config, document := c.s.buckets.Rules(b).Logging, string(b.Documents[object.DocumentLogging])
	if config == nil {
		return
	}
	r := c.newLogRecord(b, e)
	c.s.cfg.AccessLogs.Add(config, document, r)
	for i := range c.deletes {
		d := &c.deletes[i]
		one := newSubRecord(r, "BATCH.DELETE.OBJECT", d.Key, d.VersionID)
		if one.Status = http.StatusNoContent; d.err != nil {
			refused := s3err.Of(d.err)
			one.Status, one.Error = refused.Status, refused.Code
		}
		if d.result.Removed {
			one.Size = d.result.Size
		}
		c.s.cfg.AccessLogs.Add(config, document, one)
	}
}

// logCopySource records the read side of a copy in the access log of the source bucket.
func (c *call) logCopySource(b *object.BucketInfo, e *audit.Entry) {
	config := c.s.buckets.Rules(b).Logging
	if config == nil || e.API.Source == nil {
		return
	}
	r := newSubRecord(c.newLogRecord(b, e), logOperationName(c)+"_GET", e.API.Source.Object, e.API.Source.VersionID)
	r.Size = c.objectSize()
	c.s.cfg.AccessLogs.Add(config, string(b.Documents[object.DocumentLogging]), r)
}

// newSubRecord returns the log record for one sub-operation of a request. As on AWS, it omits the
// fields that describe the request as a whole.
func newSubRecord(parent *logging.Record, operation, key, version string) *logging.Record {
	r := *parent
	r.Operation, r.Key, r.VersionID = operation, kind.TruncateMessage(key, object.MaxKeyLen), kind.TruncateMessage(version, params.MaxVersionID)
	r.URI, r.Referer, r.UserAgent = "", "", ""
	r.Sent, r.Size, r.Total, r.TurnAround = logging.Unknown, logging.Unknown, logging.Unknown, logging.Unknown
	return &r
}

func (c *call) newLogRecord(b *object.BucketInfo, e *audit.Entry) *logging.Record {
	r := &logging.Record{
		Owner: b.Owner, Bucket: b.Name, Time: c.start, RemoteIP: e.RemoteHost, RequestID: e.RequestID, Operation: logOperationName(c), Key: kind.TruncateMessage(c.key, object.MaxKeyLen),
		Method: c.r.Method, URI: kind.TruncateMessage(c.r.RequestURI, maxLoggedURI), Protocol: c.r.Proto, Status: e.API.StatusCode, Error: e.Error, Sent: e.API.Sent, Size: c.objectSize(),
		Total: time.Duration(e.API.TookNS).Milliseconds(), TurnAround: c.turnaroundMillis(), Referer: kind.TruncateMessage(c.r.Referer(), maxLoggedText), UserAgent: kind.TruncateMessage(c.r.UserAgent(), maxLoggedText),
		VersionID: kind.TruncateMessage(c.query.Get("versionId"), params.MaxVersionID), HostID: hostID, Host: kind.TruncateMessage(c.r.Host, maxLoggedText), TLS: c.r.TLS, ByACL: c.byACL,
	}
	if e.User == "" {
		return r
	}
	r.Requester = e.User
	if who := access.From(c.identity); who.Type == policy.Root && who.SessionARN == "" {
		r.Requester = who.CanonicalID
	}
	r.Signature, r.AuthType = "SigV4", "AuthHeader"
	if c.identity.Version != sigv4.VersionFour {
		r.Signature = "SigV2"
	}
	if c.identity.Presigned {
		r.AuthType = "QueryString"
	}
	return r
}

// turnaroundMillis returns the time from the end of the request to the start of the response, in
// milliseconds.
func (c *call) turnaroundMillis() int64 {
	from := c.start
	if c.body.finishedAt.After(from) {
		from = c.body.finishedAt
	}
	if c.w.startedAt.IsZero() || c.w.startedAt.Before(from) {
		return logging.Unknown
	}
	return c.w.startedAt.Sub(from).Milliseconds()
}

// objectSize returns the size in bytes of the object that the request wrote, read or deleted.
func (c *call) objectSize() int64 {
	if c.w.resultSize != nil {
		return *c.w.resultSize
	}
	if c.w.status >= http.StatusMultipleChoices {
		return logging.Unknown
	}
	h, text := c.w.Header(), ""
	switch c.route.op {
	case opPutObject, "UploadPart":
		return c.payload.DecodedLength
	case "GetObject", "HeadObject":
		text = params.First(h["Content-Length"])
		if _, size, ranged := strings.Cut(params.First(h["Content-Range"]), "/"); ranged {
			text = size
		}
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	return logging.Unknown
}

// loggedResources maps a sub-resource to its name in AWS access logs, where that is not simply the
// upper-case form.
var loggedResources = map[string]string{
	"policy": "BUCKETPOLICY", "versions": "BUCKETVERSIONS", "policyStatus": "POLICY_STATUS", "logging": "LOGGING_STATUS", "publicAccessBlock": "PUBLIC_ACCESS_BLOCK",
	"ownershipControls": "OWNERSHIP_CONTROLS", "requestPayment": "REQUEST_PAYMENT", "object-lock": "OBJECT_LOCK_CONFIGURATION", "delete": "MULTI_OBJECT_DELETE",
	"list-type": "BUCKET", "uploadId": "UPLOAD", "attributes": "OBJECT_ATTRIBUTES",
}

// logOperationName returns the operation name used in access logs, such as REST.PUT.PART.
func logOperationName(c *call) string {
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
		if name == bucketconfig.SettingTagging && c.level == levelObject {
			resource = "OBJECT_TAGGING"
		}
	}
	return "REST." + c.r.Method + "." + resource
}
