package s3

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"holdfast/api/s3/params"
	"holdfast/bucket/cors"
	"holdfast/internal/trace"
	"holdfast/internal/xmlio"
)

// response wraps an http.ResponseWriter to count bytes and to extend the write deadline while data
// flows.
type response struct {
	http.ResponseWriter
	control      *http.ResponseController
	idle         time.Duration
	lastExtended time.Time // when the deadline was last extended
	status       int       // 0 until the header is sent
	out          int64
	started      bool              // the header was passed to net/http
	writeErr     error             // set if a write failed because the client disconnected or stalled
	startedAt    time.Time         // when the header was written
	span         *trace.Span       // nil unless the request is being traced
	errorHeaders []params.Override // headers to include in an error response
	resultSize   *int64            // size of the object that was created or deleted, if the headers do not show it
	requestID    [1]string         // value of headerRequestID, stored inline to avoid an allocation
}

// Unwrap returns the underlying writer for http.ResponseController.
func (r *response) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r *response) WriteHeader(status int) {
	r.status, r.started, r.startedAt = status, true, time.Now()
	r.extendDeadline(r.startedAt)
	r.ResponseWriter.WriteHeader(status)
}

// Write writes b to the response body. If the header has not been sent yet, Write first sends it
// with the pending status. An empty write does not send the header, so an error response is still
// possible afterward.
func (r *response) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if !r.started {
		r.WriteHeader(cmp.Or(r.status, http.StatusOK))
	} else {
		r.extendDeadline(time.Now())
	}
	sending := r.span.Enter(trace.Client)
	n, err := r.ResponseWriter.Write(b)
	sending.Leave()
	r.out += int64(n)
	if err != nil {
		r.writeErr = err
	}
	return n, err
}

// extendDeadline sets the write deadline to now plus the idle timeout. The argument must come from
// the system clock, not from Config.Now. extendDeadline has no effect on writers that do not
// support deadlines, such as those used in tests.
func (r *response) extendDeadline(now time.Time) {
	if now.Sub(r.lastExtended) < r.idle/deadlineSlack {
		return
	}
	r.lastExtended = now
	_ = r.control.SetWriteDeadline(now.Add(r.idle))
}

// dropObjectHeaders removes all headers except the CORS headers and those common to every response.
func (r *response) dropObjectHeaders() {
	r.status = 0
	h := r.Header()
	for name := range h {
		switch name {
		case headerRequestID, headerHostID, headerNoSniff, headerServer, headerAllowedActions, "Connection":
		case headerVary:
		default:
			if !strings.HasPrefix(name, prefixAllow) {
				delete(h, name)
			}
		}
	}
}

// headers sets response headers. It stores the values in a shared slice, so that most responses
// need only one allocation.
type headers struct {
	h   http.Header
	buf []string
}

func newHeaders(h http.Header) headers { return headers{h: h, buf: make([]string, 0, 16)} }

// set sets a header without canonicalizing its name.
func (h *headers) set(name, value string) {
	if len(h.buf) == cap(h.buf) {
		h.buf = make([]string, 0, 16)
	}
	h.buf = append(h.buf, value)
	n := len(h.buf)
	h.h[name] = h.buf[n-1 : n : n]
}

// sendEmpty sends a response without a body.
func (r *response) sendEmpty(status int) {
	if status != http.StatusNoContent {
		r.Header()["Content-Length"] = []string{"0"}
	}
	r.WriteHeader(status)
}

// setVersionHeader sets x-amz-version-id unless id is empty, as it is in unversioned buckets.
func (r *response) setVersionHeader(id string) {
	if id != "" {
		r.Header()["x-amz-version-id"] = []string{id}
	}
}

func (r *response) setCORSHeaders(list []cors.Header) {
	for _, h := range list {
		r.Header()[h.Name] = []string{h.Value}
	}
}

// addErrorHeader adds a header that is sent only if the request fails.
func (r *response) addErrorHeader(name, value string) {
	r.errorHeaders = append(r.errorHeaders, params.Override{Header: name, Value: value})
}

// sendSubresource sends the document of a version's sub-resource, such as its tags.
func (c *call) sendSubresource(version string, doc xmlio.Writable) {
	c.w.setVersionHeader(version)

	c.send(http.StatusOK, contentXML, []byte(xmlio.Marshal(doc)))
}

// sendEncoded sends a document encoded by package s3xml and frees its buffer.
func (c *call) sendEncoded(status int, x *xmlio.Writer) {
	defer x.Free()
	c.send(status, contentXML, x.B)
}

var contentXML = []string{"application/xml"}

// send sends a complete body. For a HEAD request it sends only the headers. Write errors
// are ignored, because they mean that the client has disconnected.
func (c *call) send(status int, contentType []string, body []byte) {
	h := c.w.Header()
	h["Content-Type"] = contentType
	// Omit Content-Length for an audited change, so that the client cannot finish reading the
	// response before the audit entry is written.
	if !c.s.cfg.Audit.Enabled() || !c.route.isMutating() {
		h["Content-Length"] = []string{itoa(int64(len(body)))}
	}
	c.w.WriteHeader(status)
	if c.r.Method != head {
		_, _ = c.w.Write(body)
	}
}
