package server

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/api/admin"
	"holdfast/api/audited"
	"holdfast/api/console"
	"holdfast/api/iam"
	"holdfast/api/s3"
	"holdfast/cluster/forming"
	"holdfast/internal/audit"
	"holdfast/internal/underway"
)

// Limits of the HTTP server. Bodies have their own clock: api/s3 ends a connection on which no
// byte moves for a minute, however long the whole may take.
const (
	readHeaderTimeout = 10 * time.Second
	// writeTimeout begins anew with each request on a connection; api/s3 moves it while a body flows.
	writeTimeout   = time.Minute
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 32 << 10 // S3 has 8 KiB of headers and 1 KiB of key; the rest is for proxies
	// bodyTimeout is for the bodies of all but S3: a form has 256 KiB at most.
	bodyTimeout = 30 * time.Second
)

// front is the HTTP side: /-/ for operators, forms for iam and sts for those, everything else S3.
type front struct {
	operations  *operations
	domains     []string                     // below which a host is a bucket, and all paths are keys; see s3.ParseDomains
	running     atomic.Pointer[handlers]     // nil until the engine runs
	revival     atomic.Pointer[admin.Server] // has what works without the metadata; nil until the drives are open
	bodyTimeout time.Duration                // 0 is the default
	// audit has all requests but those of S3, which notes its own. Both fields are written before running.
	audit  *audit.Log // nil: there is none
	client func(*http.Request) (address string, secure bool)
	former atomic.Pointer[forming.Former] // says which nodes a start waits for; nil where there is one process

	requests underway.Count
}

type handlers struct {
	s3, admin, iam http.Handler
	since          time.Time   // the engine runs
	settled        atomic.Bool // the cluster was seen to lack nothing since
}

// start opens S3, the admin API, and IAM with STS.
func (f *front) start(s3, admin, iam http.Handler) {
	f.running.Store(&handlers{s3: s3, admin: admin, iam: iam, since: time.Now()})
}

// serveAudited has an API answer that does not write to the audit log itself.
func (f *front) serveAudited(w http.ResponseWriter, r *http.Request, api http.Handler) {
	if f.audit == nil {
		api.ServeHTTP(w, r)
		return
	}
	from, _ := f.client(r)
	audited.Serve(f.audit, w, r, from, api)
}

func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.requests.Add(1)
	defer f.requests.Done()
	// Clients and proxies decode it in presigned URLs. It separates nothing (RFC 3986), and net/url would leave the argument out.
	r.URL.RawQuery = strings.ReplaceAll(r.URL.RawQuery, ";", "%3B")
	hosted := s3.Hosted(r.Host, f.domains)
	if !hosted {
		r = translateHealth(r)
	}
	ours := strings.HasPrefix(r.URL.Path, OperationsPrefix) && !hosted
	forAdmin := ours && strings.HasPrefix(r.URL.Path, admin.Prefix)
	h := f.running.Load()
	forIAM := r.URL.Path == "/" && (iam.Claims(r) || !hosted && iam.ClaimsUnsigned(r))
	if ours || h == nil || forIAM { // S3 has a clock of its own
		f.limitBody(w, r)
	}
	switch {
	case ours && !forAdmin:
		f.operations.ServeHTTP(w, r)
	case !hosted && f.operations.console != nil && opensAddress(r):
		http.Redirect(w, r, console.Prefix, http.StatusFound)
	case h == nil && forAdmin && admin.Early(r) && f.revival.Load() != nil:
		f.revival.Load().ServeHTTP(w, r)
	case h == nil:
		refuseForNow(w, r)
	case forAdmin:
		f.serveAudited(w, r, h.admin)
	case forIAM:
		f.serveAudited(w, r, h.iam)
	default:
		h.s3.ServeHTTP(w, r)
	}
}

// opensAddress reports whether somebody typed the address of the server into a browser. S3 would answer that with an error.
func opensAddress(r *http.Request) bool {
	return r.URL.Path == "/" && r.URL.RawQuery == "" && r.Method == http.MethodGet && r.Header.Get("Authorization") == "" &&
		strings.Contains(r.Header.Get("Accept"), "text/html")
}

// limitBody bounds how long a body may take, also one that nobody reads: net/http waits for some of it before it lets go of
// the connection. net/http lifts the deadline when the body has ended, and sets none where there is no body.
func (f *front) limitBody(w http.ResponseWriter, r *http.Request) {
	if r.Body != nil && r.Body != http.NoBody {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(cmp.Or(f.bodyTimeout, bodyTimeout)))
	}
}

// refuseForNow answers while the engine does not run; clients of S3 know the code and try again.
func refuseForNow(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/xml")
	w.Header().Set("Retry-After", "1")
	w.WriteHeader(http.StatusServiceUnavailable)
	if r.Method != http.MethodHead {
		_, _ = w.Write([]byte(`<?xml version="1.0" encoding="UTF-8"?>` + "\n" +
			`<Error><Code>ServiceUnavailable</Code><Message>The server is starting; /-/ready says what it waits for.</Message></Error>`))
	}
}

// httpServer makes the server around a front. HTTP/1.1 only: for bodies of megabytes over few
// connections HTTP/2 in Go costs more and gives nothing.
func httpServer(f *front, logger *slog.Logger) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Server{
		Handler:           f,
		ReadHeaderTimeout: readHeaderTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		Protocols:         protocols,
		ErrorLog:          slog.NewLogLogger(newServerLog(logger), slog.LevelDebug),
	}
}

// drain stops taking requests, lets those under way finish until the deadline, then breaks them.
func drain(srv *http.Server, deadline time.Duration, logger *slog.Logger) error {
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	err := srv.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		logger.Warn("closed the connections of requests that did not finish within --drain-timeout", "deadline", deadline)
		err = srv.Close()
	}
	return err
}

// serveOn runs the server on its listeners until one of them fails or the server is shut down.
func serveOn(srv *http.Server, listeners ...net.Listener) <-chan error {
	failed := make(chan error, len(listeners))
	for _, l := range listeners {
		go func() {
			if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				failed <- err
			}
		}()
	}
	return failed
}
