// Package auditing writes audit log entries for APIs that do not write their own.
package audited

import (
	"context"
	"net/http"
	"time"

	"holdfast/internal/audit"
)

type contextKey struct{}

// EntryFromContext returns the audit entry of a request that is handled by Serve, so that the API
// can fill in the details. For other requests it returns a throwaway entry.
func Of(ctx context.Context) *audit.Entry {
	if e, ok := ctx.Value(contextKey{}).(*audit.Entry); ok {
		return e
	}
	return &audit.Entry{API: &audit.API{}}
}

// responseRecorder records the status and size of a response.
type answered struct {
	http.ResponseWriter
	entry  *audit.Entry
	status int
	sent   int64
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (w *answered) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *answered) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w *answered) Write(b []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	n, err := w.ResponseWriter.Write(b)
	w.sent += int64(n)
	return n, err
}

// Serve passes a request to h and writes an audit entry for it.
func Serve(l *audit.Log, w http.ResponseWriter, r *http.Request, from string, h http.Handler) {
	if !l.On() {
		h.ServeHTTP(w, r)
		return
	}
	e := &audit.Entry{Trigger: audit.Incoming, RemoteHost: from, UserAgent: Agent(r), API: &audit.API{Name: r.Method, Received: max(0, r.ContentLength)}}
	out, began := &answered{ResponseWriter: w, entry: e}, time.Now()
	h.ServeHTTP(out, r.WithContext(context.WithValue(r.Context(), contextKey{}, e)))
	took := time.Since(began)
	e.API.Status, e.API.StatusCode, e.API.Sent, e.API.Took, e.API.TookNS = http.StatusText(out.status), out.status, out.sent, audit.Took(took), audit.NS(took)
	if !e.Changes {
		l.Read(e)
		return
	}
	if l.Changed(e) != nil {
		panic(http.ErrAbortHandler) // do not acknowledge a change whose audit entry is not durable
	}
}

// maxUserAgentLen is the maximum number of User-Agent bytes in an audit entry.
const maxAgent = 200

// UserAgent returns the User-Agent header of r, truncated for the audit log.
func Agent(r *http.Request) string {
	name := r.UserAgent()
	return name[:min(len(name), maxAgent)] // JSON encoding replaces a truncated UTF-8 sequence
}
