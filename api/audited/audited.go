// Package audited notes the requests to an API in the audit log, for APIs that do not write their lines themselves.
package audited

import (
	"context"
	"net/http"
	"time"

	"holdfast/internal/audit"
)

type contextKey struct{}

// Of is the line of a request that Serve answers, for the API to say what the request was. Elsewhere it is one that nobody reads.
func Of(ctx context.Context) *audit.Entry {
	if e, ok := ctx.Value(contextKey{}).(*audit.Entry); ok {
		return e
	}
	return &audit.Entry{API: &audit.API{}}
}

// answered notes what an API answers.
type answered struct {
	http.ResponseWriter
	entry  *audit.Entry
	status int
	sent   int64
}

// Unwrap is for http.ResponseController.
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

// Serve has h answer a request of a client at an address, and notes it.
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
		panic(http.ErrAbortHandler) // the client must not learn of a change whose line can get lost
	}
}

// maxAgent bounds what a line has of a client's name for itself, in bytes.
const maxAgent = 200

// Agent is the name that a client gives itself, as far as it fits.
func Agent(r *http.Request) string {
	name := r.UserAgent()
	return name[:min(len(name), maxAgent)] // JSON replaces half a character
}
