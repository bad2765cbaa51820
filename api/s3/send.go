package s3

import "holdfast/internal/xmlio"

// sendEmpty sends a response without a body.
func (c *call) sendEmpty(status int) {
	if status != 204 {
		c.w.Header()["Content-Length"] = []string{"0"}
	}
	c.w.WriteHeader(status)
}

// sendDocument sends a serialized XML document with status 200.
func (c *call) sendDocument(doc []byte) { c.sendXML(200, &xmlio.Writer{B: doc}) }

// sendEncoded sends a document encoded by package s3xml and frees its buffer.
func (c *call) sendEncoded(status int, x *xmlio.Writer) {
	defer x.Free()
	c.sendXML(status, x)
}

var contentXML = []string{"application/xml"}

// sendXML sends a complete XML document. For a HEAD request it sends only the headers. Write errors
// are ignored, because they mean that the client has disconnected.
func (c *call) sendXML(status int, x *xmlio.Writer) {
	h := c.w.Header()
	h["Content-Type"] = contentXML
	// Omit Content-Length for an audited change, so that the client cannot finish reading the
	// response before the audit entry is written.
	if !c.s.cfg.Audit.Enabled() || !c.isMutating() {
		h["Content-Length"] = []string{itoa(int64(len(x.B)))}
	}
	c.w.WriteHeader(status)
	if c.r.Method != head {
		_, _ = c.w.Write(x.B)
	}
}
