package s3

import (
	"net/http"
	"time"

	"holdfast/api/auditing"
	"holdfast/internal/trace"
)

// startTrace starts timing the request's phases if any trace listener is connected.
func (c *call) startTrace() {
	if c.s.cfg.Traces.HasListeners() {
		c.ctx, c.w.span = trace.Start(c.ctx)
	}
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
