package s3

import (
	"errors"
	"net/http"
	"strconv"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/api/s3/s3xml"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

// sendError writes an error response. If the response has already started, it aborts the connection
// so that the client sees a truncated body.
func (c *call) sendError(err error) {
	r := s3err.Of(err)
	if c.w.writeErr != nil || c.ctx.Err() != nil && r.Status >= http.StatusInternalServerError {
		// Report the disconnect instead of the engine's error. A stalled request body also cancels
		// the context, but never reaches this branch because it causes a 4xx error, which the
		// client can still read.
		err = kind.Wrap(kind.Canceled, err, "client disconnected")
		r = s3err.Of(err)
	}
	c.err = err
	if c.w.started || r.Status == s3err.StatusClientClosed {
		if !c.w.started {
			c.w.status = r.Status
		}
		panic(http.ErrAbortHandler)
	}
	if r.Status == http.StatusNotModified { // keep the ETag and other validators that the handler set
		c.w.WriteHeader(r.Status)
		return
	}
	c.w.dropObjectHeaders()
	for _, o := range c.w.errorHeaders {
		c.w.Header()[o.Header] = []string{o.Value}
	}
	switch r.Status {
	case http.StatusServiceUnavailable:
		c.w.Header()["Retry-After"] = []string{"1"}
	case http.StatusMethodNotAllowed:
		allow := del // the request addresses a delete marker by version ID
		if c.route == c.s.router.unknown {
			allow = c.s.router.allowedMethods(c)
		}
		c.w.Header()["Allow"] = []string{allow}
	case http.StatusNotFound: // AWS omits this header, but some clients use it to rule out a delete marker
		if r.Code == "NoSuchKey" && len(c.w.errorHeaders) == 0 && (c.route.op == "HeadObject" || c.route.op == "GetObject") {
			c.w.Header()["x-amz-delete-marker"] = []string{"false"}
		}
	}
	c.sendEncoded(r.Status, c.encodeError(r, err))
}

// encodeError returns the XML body of an error response.
func (c *call) encodeError(apiErr s3err.Response, err error) *xmlio.Writer {
	doc := c.errorDocument(apiErr, err)
	failed := s3err.Request{
		Method: c.r.Method, Header: c.r.Header, Query: c.query.Get, Bucket: c.bucket, Key: c.key,
		ResourceType: [...]string{levelService: "SERVICE", levelBucket: "BUCKET", levelObject: "OBJECT"}[c.level],
		Size:         c.payload.DecodedLength, Time: c.s.cfg.Now(), Routed: c.route != c.s.router.unknown,
		BucketExists: func() bool {
			_, err := c.bucketInfo()
			return err == nil
		},
	}
	if header := c.header(params.HeaderCopySource); header != "" {
		if source, err := params.ParseCopySource(header); err == nil {
			failed.Source = source
		}
	}
	return doc.Encode(func(x *xmlio.Writer) { failed.WriteDetails(x, err) })
}

func (c *call) errorDocument(apiErr s3err.Response, err error) s3xml.Error {
	doc := s3xml.Error{Code: apiErr.Code, Message: apiErr.Message, Resource: c.r.URL.Path, RequestID: c.id, HostID: hostID}
	if e := (*sigv4.Error)(nil); errors.As(err, &e) {
		doc.Region = e.Region
	}
	return doc
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
