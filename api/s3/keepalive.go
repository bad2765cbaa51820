package s3

import (
	"net/http"
	"sync"
	"time"

	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// respondWithKeepAlive runs the potentially slow operation op, and responds with the XML that
// buildResponse returns. If op takes longer than Config.keepAlive, the response starts early with
// status 200, the XML declaration and periodic spaces, so that clients and proxies do not time out.
// As on AWS, a later error is reported in the body.
//
// Once the response has started, headers set by buildResponse have no effect. An early response
// therefore takes its headers from the preview that op reports, and is delayed until a preview is
// available.
func (c *call) respondWithKeepAlive(op func(object.PreviewFunc) error, buildResponse func() *xmlio.Writer) error {
	err := c.runWithKeepAlive(op)
	if err != nil && (!c.w.started || c.w.writeErr != nil) {
		return err
	}
	var x *xmlio.Writer
	if err != nil {
		c.err = c.hideNotFound(err)
		x = c.encodeError(s3err.Of(c.err), c.err)
	} else {
		x = buildResponse()
	}
	defer x.Free()
	if c.w.started {
		_, _ = c.w.Write(x.B[len(xmlio.Header):])
		return nil
	}
	c.send(http.StatusOK, contentXML, x.B)
	return nil
}

// runWithKeepAlive runs op and periodically sends white space to the client until op returns.
func (c *call) runWithKeepAlive(op func(object.PreviewFunc) error) (err error) {
	var early earlyHeaders
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if v := recover(); v != nil {
				err = c.s.logPanic(c, v)
			}
		}()
		err = op(early.update)
	}()
	tick := time.NewTicker(c.s.cfg.keepAlive)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return err
		case <-tick.C:
		}
		text := " "
		if !c.w.started {
			p, ok := early.freeze()
			if !ok {
				continue
			}
			h := newHeaders(c.w.Header())
			c.w.setVersionHeader(p.VersionID)
			setSourceVersionHeader(&h, p.SourceVersionID)
			c.setEncryptionHeaders(&h, p.SSE)
			c.w.Header()["Content-Type"] = contentXML
			text = xmlio.Header
		}
		if c.w.writeErr == nil { // after a failed write, the context cancellation will stop the engine
			_, _ = c.w.Write([]byte(text))
			_ = c.w.control.Flush()
		}
	}
}

// earlyHeaders holds the expected result (the preview) of a slow write, so that the response
// headers can be sent before the write finishes. The engine updates the preview, and the keep-alive
// goroutine reads it. Once the headers have been sent, the write fails if the preview changes.
type earlyHeaders struct {
	mu          sync.Mutex
	preview     object.Preview
	known, sent bool
}

// update is an object.PreviewFunc that stores p. It returns a retryable error if a different
// preview has already been sent to the client.
func (e *earlyHeaders) update(p object.Preview) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.sent && !p.Equal(e.preview) {
		return kind.New(kind.Unavailable, "the copy source or the bucket's versioning changed during the copy; retry the request")
	}
	e.preview, e.known = p, true
	return nil
}

// freeze returns the preview to send, and makes update reject later changes. It returns false if no
// preview is available yet.
func (e *earlyHeaders) freeze() (object.Preview, bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.sent = e.known
	return e.preview, e.known
}
