package s3

import (
	"net/http"
	"strings"
	"time"

	"holdfast/internal/trace"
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
	started      bool        // the header was passed to net/http
	writeErr     error       // set if a write failed because the client disconnected or stalled
	startedAt    time.Time   // when the header was written
	span         *trace.Span // nil unless the request is being traced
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
		r.WriteHeader(r.pendingStatus())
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

func (r *response) pendingStatus() int {
	if r.status != 0 {
		return r.status
	}
	return http.StatusOK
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
