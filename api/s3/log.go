package s3

import (
	"log/slog"
	"net/http"
	"sync"
	"time"

	"holdfast/api/auditing"
	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/internal/trace"
)

// logFailure logs a server-side error that affected only part of a request.
func (s *Server) logFailure(c *call, err error) {
	s.cfg.Logger.LogAttrs(c.ctx, slog.LevelError, failureLogMessage(err),
		slog.String("operation", c.route.op), slog.String("bucket", c.bucket), slog.String("error", err.Error()))
}

// logRequest logs a finished request and its error, if any. Server-side failures are logged at
// error level, subject to a rate limit. All other requests are logged at debug level.
func (s *Server) logRequest(c *call, seconds float64) {
	level, msg := slog.LevelDebug, "request"
	if r := effectiveStatus(c); r >= 500 && r != http.StatusNotImplemented {
		level, msg = slog.LevelError, failureLogMessage(c.err)
	}
	unwritten := 0
	if level == slog.LevelError {
		write, left := s.failures.allow(failureKey{c.route.op, msg}, time.Now())
		if unwritten = left; !write {
			level = slog.LevelDebug
		}
	}
	if !s.cfg.Logger.Enabled(c.ctx, level) {
		return
	}
	attrs := []slog.Attr{
		slog.String("operation", c.route.op), slog.Int("status", c.w.status), slog.String("bucket", c.bucket), slog.String("object", c.key),
		slog.String("peer", c.r.RemoteAddr), slog.String("access_key", c.identity.AccessKey),
		slog.Duration("took", time.Duration(seconds*float64(time.Second))), slog.Int64("in", c.body.BytesRead.Load()), slog.Int64("out", c.w.out),
	}
	if c.err != nil {
		attrs = append(attrs, slog.String("error", c.err.Error()))
	}
	if unwritten > 0 {
		attrs = append(attrs, slog.Int("more_like_this", unwritten))
	}
	s.cfg.Logger.LogAttrs(c.ctx, level, msg, attrs...)
}

// effectiveStatus returns the status that corresponds to the call's error, even if a different
// status was already sent.
func effectiveStatus(c *call) int {
	if c.err == nil {
		return c.w.status
	}
	return s3err.Of(c.err).Status
}

// failureLogMessage returns the log message for a server-side failure, including advice for the
// operator.
func failureLogMessage(err error) string {
	switch kind.Of(err) {
	case kind.Unavailable, kind.NotLeader:
		return "request failed, cluster unavailable: check /-/ready for missing leaders and drives"
	case kind.Timeout:
		return "request timed out: check for a slow drive or an overloaded node"
	case kind.Importing:
		return "write rejected, bucket is being imported: clients must use the old store until \"holdfast admin import switch\" has finished"
	case kind.Full:
		return "request failed, out of space: add a drive or delete objects"
	case kind.Corrupt:
		return "stored data is corrupt and cannot be reconstructed: check the drives, then restore the object"
	}
	return "internal server error: if the error mentions a drive, check it; otherwise please report this line"
}

// maxFailureLogsPerSecond is the maximum number of error-level log lines per second for each
// failureKey. Further failures are logged at debug level. Without this limit the log could fill the
// disk, because clients keep retrying failed requests while drives are full or a group has no
// quorum.
const maxFailureLogsPerSecond = 10

// failureKey identifies a class of failures for rate limiting. The number of distinct keys is
// bounded.
type failureKey struct{ operation, message string }

// failureLogLimiter rate-limits log lines per failureKey. It is safe for concurrent use.
type failureLogLimiter struct {
	mu     sync.Mutex
	counts map[failureKey]*failureCount
}

type failureCount struct {
	second              int64
	written, suppressed int // lines written in this second; lines suppressed since the last write
}

// allow reports whether a failure may be logged. If so, it also returns the number of failures with
// the same key that were suppressed since the previous log line.
func (f *failureLogLimiter) allow(key failureKey, now time.Time) (allowed bool, suppressed int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := f.counts[key]
	if c == nil {
		c = &failureCount{}
		f.counts[key] = c
	}
	if second := now.Unix(); c.second != second {
		c.second, c.written = second, 0
	}
	if c.written == maxFailureLogsPerSecond {
		c.suppressed++
		return false, 0
	}
	c.written++
	suppressed, c.suppressed = c.suppressed, 0
	return true, suppressed
}

// publishTrace publishes the finished request to the trace hub.
func (c *call) publishTrace(took time.Duration) {
	if c.delegated || !c.s.cfg.Traces.ShouldPublish(c.w.status, took) {
		return
	}
	r := &trace.Request{Audit: c.auditEntry(), Method: c.r.Method, Span: c.w.span}
	if c.w.started {
		r.FirstByte = c.w.startedAt.Sub(c.start)
	}
	if r.Audit.AccessKey == "" && !c.s.cfg.Audit.Enabled() { // otherwise auditEntry has done this
		auditing.SetCachedClaimedKey(r.Audit, c.r, c.s.cfg.Credentials)
	}
	// The message of a 4xx error is omitted, because it can quote any part of the request.
	if status := effectiveStatus(c); status >= http.StatusInternalServerError && status != http.StatusNotImplemented {
		r.Cause = c.err
	}
	c.s.cfg.Traces.Publish(r)
}
