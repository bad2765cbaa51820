package s3

import (
	"net/http"
	"strings"
	"time"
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
	started      bool      // the header was passed to net/http
	writeErr     error     // set if a write failed because the client disconnected or stalled
	startedAt    time.Time // when the header was written
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *response) WriteHeader(status int) {
	w.status, w.started, w.startedAt = status, true, time.Now()
	w.extendDeadline(w.startedAt)
	w.ResponseWriter.WriteHeader(status)
}

// Write sends b, preceded on the first call by the header with the pending status. An empty write
// does not send the header, so an error response is still possible afterward.
func (w *response) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if !w.started {
		w.WriteHeader(w.pendingStatus())
	} else {
		w.extendDeadline(time.Now())
	}
	n, err := w.ResponseWriter.Write(b)
	w.out += int64(n)
	if err != nil {
		w.writeErr = err
	}
	return n, err
}

func (w *response) pendingStatus() int {
	if w.status != 0 {
		return w.status
	}
	return http.StatusOK
}

// extendDeadline moves the write deadline to one idle timeout after now, which must be the real
// time and not Config.Now. Writers that do not support deadlines, as in tests, are ignored.
func (w *response) extendDeadline(now time.Time) {
	if now.Sub(w.lastExtended) < w.idle/deadlineSlack {
		return
	}
	w.lastExtended = now
	_ = w.control.SetWriteDeadline(now.Add(w.idle))
}

// dropObjectHeaders removes all headers except the CORS headers and those common to every response.
func (w *response) dropObjectHeaders() {
	w.status = 0
	h := w.Header()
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
