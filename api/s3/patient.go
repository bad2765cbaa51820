package s3

import (
	"net/http"
	"time"

	"holdfast/internal/xmlio"
	"holdfast/object"
)

// patiently runs what may take long, and answers with the document that result writes. After a while the answer begins: with
// 200, the head of the document, and a space now and then, so that nobody on the way takes the silence for the end. An error
// after that stands in the document, as on AWS; headers that result sets come too late then.
// The early response therefore carries the headers of the preview that do reports, and does not
// start before there is one.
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

// await runs do, and keeps the connection alive meanwhile.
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
		if c.w.broken == nil { // else the engine is about to hear of it too
			_, _ = c.w.Write([]byte(text))
			_ = c.w.control.Flush()
		}
	}
}
