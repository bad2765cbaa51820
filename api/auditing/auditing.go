// Package auditing provides HTTP middleware and helpers that record API requests in the audit log.
// The middleware is for APIs that have no audit logging of their own.
package auditing

import (
	"context"
	"net/http"
	"time"

	"holdfast/internal/audit"
)

type contextKey struct{}

// EntryFromContext returns the audit entry that Serve attached to ctx, so that a handler can fill
// in the details. If ctx has no entry, it returns an empty entry that is never logged.
func EntryFromContext(ctx context.Context) *audit.Entry {
	if e, ok := ctx.Value(contextKey{}).(*audit.Entry); ok {
		return e
	}
	return &audit.Entry{API: &audit.API{}}
}

// responseRecorder records the status and size of a response.
type responseRecorder struct {
	http.ResponseWriter
	entry  *audit.Entry
	status int
	sent   int64
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (r *responseRecorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

func (r *responseRecorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

func (r *responseRecorder) Write(b []byte) (int, error) {
	if r.status == 0 {
		r.status = http.StatusOK
	}
	n, err := r.ResponseWriter.Write(b)
	r.sent += int64(n)
	return n, err
}

// Serve passes r to h and writes an audit entry for the request.
func Serve(l *audit.Log, w http.ResponseWriter, r *http.Request, clientAddr string, h http.Handler) {
	if !l.Enabled() {
		h.ServeHTTP(w, r)
		return
	}
	ServeEntry(l, w, r, clientAddr, h)
}

// HasEntry reports whether the request that ctx belongs to has an audit entry to fill in.
func HasEntry(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }

// ServeEntry is like Serve, but also returns the audit entry. The entry is built even if the log is
// disabled.
func ServeEntry(l *audit.Log, w http.ResponseWriter, r *http.Request, clientAddr string, h http.Handler) *audit.Entry {
	e := &audit.Entry{Trigger: audit.Incoming, RemoteHost: clientAddr, UserAgent: UserAgent(r), API: &audit.API{Name: r.Method, Received: max(0, r.ContentLength)}}
	out, start := &responseRecorder{ResponseWriter: w, entry: e}, time.Now()
	h.ServeHTTP(out, r.WithContext(context.WithValue(r.Context(), contextKey{}, e)))
	took := time.Since(start)
	e.API.Status, e.API.StatusCode, e.API.Sent, e.API.Took, e.API.TookNS = http.StatusText(out.status), out.status, out.sent, audit.Duration(took), audit.Nanoseconds(took)
	switch {
	case !l.Enabled():
	case !e.Changes:
		l.RecordRead(e)
	case l.RecordChange(e) != nil:
		panic(http.ErrAbortHandler) // do not acknowledge a change whose audit entry is not durable
	}
	return e
}

// maxUserAgentLen is the maximum number of User-Agent bytes in an audit entry.
const maxUserAgentLen = 200

// UserAgent returns the User-Agent header of r, truncated for the audit log.
func UserAgent(r *http.Request) string {
	name := r.UserAgent()
	// If truncation splits a UTF-8 sequence, the JSON encoder substitutes U+FFFD.
	return name[:min(len(name), maxUserAgentLen)]
}
