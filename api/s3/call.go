package s3

import (
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"holdfast/bucket/acl"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
)

// Headers included in every response, in their wire spelling.
const (
	headerRequestID = "x-amz-request-id"
	headerHostID    = "x-amz-id-2"
	headerNoSniff   = "X-Content-Type-Options"
	headerServer    = "Server"
)

// call holds the state of one request. Handlers read from it and write the response to w.
type call struct {
	s      *Server
	w      *response
	r      *http.Request
	ctx    context.Context //nolint:containedctx // a call is a request: it lives as long as its context
	route  *route
	target // bucket, key
	query  query

	id       string
	began    time.Time
	at       time.Time // see requestTime
	decided  time.Time // start of the request, or its latest reauthorization
	identity sigv4.Identity
	cluster  *access.Source // set if the caller is a replication source
	payload  sigv4.Payload
	wire     wire
	err      error // the error returned to the client, for logging
	doomed   []doomed
	other    bool // handled by another API, which writes its own audit entry
	// authorized is set once the request has passed authorization and may have modified state.
	authorized bool

	recordedKeys map[string][]string // condition keys of an earlier request; see CheckReplication

	secure         bool
	sse            seal.SSE           // server-managed encryption of the object or copy destination
	customer       *seal.CustomerKey  // SSE-C key of the object or copy destination, or nil
	sourceCustomer *seal.CustomerKey  // SSE-C key of the copy source, or nil
	customerSent   bool               // the request has an SSE-C header
	explain        []override         // headers to include in an error response
	looked         *object.BucketInfo // result of bucketInfo
	who            *access.Identity   // nil until authorization starts
	narrowed       *narrowed          // set if the caller cannot list all buckets
	conditions     *policy.Cache      // nil unless the request is authorized for many keys
	sought         string             // value of s3:prefix during canSeeNotFound
	byACL          bool               // access was granted by an ACL, not by a policy
	version        string             // version ID being authorized
	subject        lookedAt           // the object, if authorization looked it up
	sourceSeen     lookedAt           // the copy source, if authorization looked it up
	made           struct {           // result of newObjectACL
		list *acl.List
		err  error
	}
	text      *bodyText // set once the body has been read
	formToken string    // session token from a POST form
	held      int64     // bytes reserved from documentMemory

	// These fields are stored inline to avoid small allocations on every request.
	response  response
	content   arrival
	requestID [1]string
	queryBuf  [8]param
}

// header returns the first value of a request header, or "". The name must be canonical.
func (c *call) header(name string) string {
	if v := c.r.Header[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// isHeaderTrue reports whether a request header has the value "true". It ignores case because older
// botocore releases send "True".
func (c *call) says(name string) bool { return strings.EqualFold(c.header(name), "true") }

// openBody returns a reader for the decoded body, verified by sigv4, and its size. The trailers are
// available after the body has been read to EOF.
func (c *call) open() (body io.Reader, size int64, trailers func() map[string]string, err error) {
	size = c.payload.DecodedLength
	if size < 0 {
		return nil, 0, nil, plain(kind.MissingContentLength)
	}
	body, trailers, err = c.s.verifier.Body(c.r, c.identity, c.payload)
	return body, size, trailers, err
}

// bucketInfo returns the request's bucket. The result is cached for the request.
func (c *call) bucketInfo() (*object.BucketInfo, error) {
	if c.looked == nil {
		if !validBucket(c.bucket) {
			return nil, plain(kind.InvalidBucketName)
		}
		b, err := c.s.cfg.Engine.HeadBucket(c.ctx, c.bucket)
		if err != nil {
			return nil, err
		}
		c.looked = &b
	}
	return c.looked, nil
}

// zeroKeys erases the request's SSE-C keys from memory.
func (c *call) finish() {
	c.customer.Zero()
	c.sourceCustomer.Zero()
}
