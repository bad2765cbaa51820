package s3

import (
	"net/http"
	"time"

	"holdfast/internal/xmlio"
	"holdfast/object"
)

// respondWithKeepAlive runs the potentially slow operation do and responds with the XML that result
// writes. If do takes longer than Config.keepAlive, it sends status 200, the XML declaration and
// periodic spaces, so that clients and proxies do not time out. As on AWS, a later error is
// reported in the body.
//
// In that case the headers that result sets are too late. The early response uses the preview that
// do reports instead, and does not start until a preview is available.
func (c *call) patiently(do func(object.PreviewFunc) error, result func(*xmlio.Writer)) error {
	err := c.await(do)
	if err != nil && (!c.w.begun || c.w.broken != nil) {
		return err
	}
	x := xmlio.New(smallXMLWriter)
	defer x.Free()
	if err != nil {
		c.err = c.conceal(err)
		c.errorXML(x, answer(c.err), c.err)
	} else {
		result(x)
	}
	if c.w.begun {
		_, _ = c.w.Write(x.B[len(xmlio.Head):])
		return nil
	}
	c.sendXML(http.StatusOK, x)
	return nil
}

// runWithKeepAlive runs do and sends white space periodically until it returns.
func (c *call) await(do func(object.PreviewFunc) error) (err error) {
	var early earlyHeaders
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if v := recover(); v != nil {
				err = c.s.panicked(c, v)
			}
		}()
		err = do(early.update)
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
		if !c.w.begun {
			p, ok := early.freeze()
			if !ok {
				continue
			}
			h := newHeaders(c.w.Header())
			c.echoVersion(p.VersionID)
			echoSourceVersion(&h, p.SourceVersionID)
			c.echoEncryption(&h, p.SSE)
			c.w.Header()["Content-Type"] = contentXML
			text = xmlio.Head
		}
		if c.w.broken == nil { // after a failed write, the context cancellation will stop the engine
			_, _ = c.w.Write([]byte(text))
			_ = c.w.control.Flush()
		}
	}
}
