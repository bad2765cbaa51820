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

// The headers of every answer, as they are spelled on the wire.
const (
	headerRequestID = "x-amz-request-id"
	headerHostID    = "x-amz-id-2"
	headerNoSniff   = "X-Content-Type-Options"
	headerServer    = "Server"
)

// call is one request on its way through. Handlers read it and write to w.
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
	at       time.Time // see came
	decided  time.Time // when the request was authorised, or later
	identity sigv4.Identity
	cluster  *access.Source // another cluster that makes the request; nil for all others
	payload  sigv4.Payload
	wire     wire
	err      error // what was answered, for the log
	doomed   []doomed
	other    bool // another API of ours has answered, which writes its own line for the audit log
	// authorized is set once the request has passed authorization, and may have changed something.
	authorized bool

	recordedKeys map[string][]string // condition keys of an earlier request; see CheckReplication

	secure         bool
	sse            seal.SSE           // of the object or the destination, by keys of the server
	customer       *seal.CustomerKey  // of the object or the destination; nil without
	sourceCustomer *seal.CustomerKey  // of a copy's source; nil without
	customerSent   bool               // the request has an SSE-C header
	explain        []override         // headers that an error's answer has all the same
	looked         *object.BucketInfo // what bucketInfo has found
	who            *access.Identity   // nil until it is authorised
	narrowed       *narrowed          // of a caller who may not list all buckets
	conditions     *policy.Cache      // nil unless the request is authorized for many keys
	sought         string             // the key whose absence is about to be told: what a policy may see as s3:prefix
	byACL          bool               // a list allowed what no policy did
	version        string             // that is decided about: of the request, of a copy's source, or one of many to delete
	subject        lookedAt           // the object, if it was looked at to decide
	sourceSeen     lookedAt           // likewise the source of a copy
	made           struct {           // the list of a new object
		list *acl.List
		err  error
	}
	text      *bodyText // once the body has been read
	formToken string    // the session token in a form
	held      int64     // of documentMemory

	// What would else be small allocations of every request.
	response  response
	content   arrival
	requestID [1]string
	queryBuf  [8]param
}

// header is the value of a request header by its canonical name, "" without.
func (c *call) header(name string) string {
	if v := c.r.Header[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// says reports whether a request header is true. Older releases of botocore write it as Python does: True.
func (c *call) says(name string) bool { return strings.EqualFold(c.header(name), "true") }

// open begins the reading of the body: object bytes, verified by sigv4, of length size. The
// trailers are known when it has ended.
func (c *call) open() (body io.Reader, size int64, trailers func() map[string]string, err error) {
	size = c.payload.DecodedLength
	if size < 0 {
		return nil, 0, nil, plain(kind.MissingContentLength)
	}
	body, trailers, err = c.s.verifier.Body(c.r, c.identity, c.payload)
	return body, size, trailers, err
}

// bucketInfo is the bucket of the request, looked for once.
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

// finish zeroes what the request must not leave behind.
func (c *call) finish() {
	c.customer.Zero()
	c.sourceCustomer.Zero()
}
