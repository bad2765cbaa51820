package s3

import (
	"holdfast/api/s3/s3xml"
	"holdfast/bucket/notification"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// copyObject implements CopyObject. Copying an object onto itself updates it in place, for example
// to rotate its SSE-C key.
func (c *call) copyObject() error {
	req, err := c.parseCopyRequest()
	if err != nil {
		return err
	}
	if req.Bucket == req.Source.Bucket && req.Key == req.Source.Key && req.Source.VersionID == "" && !c.copyModifiesObject(&req) {
		return badRequest("This copy request is illegal because it is trying to copy an object to itself without changing the object's metadata, storage class, website redirect location or encryption attributes.")
	}
	var res object.PutResult
	return c.respondWithKeepAlive(func(onPreview object.PreviewFunc) (err error) {
		req.OnPreview = onPreview
		res, err = c.s.cfg.Engine.Copy(c.ctx, req)
		return err
	}, func() *xmlio.Writer {
		c.resultSize = &res.Size
		h := newHeaders(c.w.Header())
		c.setVersionHeader(res.VersionID)
		setSourceVersionHeader(&h, res.SourceVersionID)
		c.setExpirationHeader(&h, &res)
		c.setEncryptionHeaders(&h, c.sse)
		doc := s3xml.CopyObject{Modified: res.Modified, ETag: res.ETag, Checksum: res.Checksum}
		return doc.Encode()
	})
}

// setSourceVersionHeader adds the ID of the copied version to the response, if the source bucket is
// versioned.
func setSourceVersionHeader(h *headers, version string) {
	if version != "" && version != "null" {
		h.set("x-amz-copy-source-version-id", version)
	}
}

// copyModifiesObject reports whether copying an object onto itself would change it.
func (c *call) copyModifiesObject(req *object.CopyRequest) bool {
	_, class := c.r.Header["X-Amz-Storage-Class"]
	return req.Replace || req.ReplaceTags || class || req.Customer != nil || req.SSE.Method != 0 || req.Source.Customer != nil ||
		req.ChecksumAlgorithm != metapb.Checksum_NONE
}

func (c *call) parseCopyRequest() (object.CopyRequest, error) {
	req := object.CopyRequest{Bucket: c.bucket, Key: c.key, Events: c.eventsFunc(c.key, notification.ObjectCreatedCopy, "")}
	var err error
	if req.Attributes, err = c.parseAttributes(); err != nil {
		return req, err
	}
	if err = c.parseWriteEncryption(); err != nil {
		return req, err
	}
	if req.Source, err = c.parseSourceHeaders(); err != nil {
		return req, err
	}
	if req.Condition, err = c.parseWriteCondition(); err != nil {
		return req, err
	}
	if req.Replace, err = c.parseDirective("X-Amz-Metadata-Directive", "Unknown metadata directive."); err != nil {
		return req, err
	}
	if req.ReplaceTags, err = c.parseDirective("X-Amz-Tagging-Directive", "Unknown tagging directive."); err != nil {
		return req, err
	}
	if name := c.header(headerChecksumAlgorithm); name != "" {
		a, err := parseChecksumAlgorithm(name)
		if err != nil {
			return req, err
		}
		req.ChecksumAlgorithm = a.ID
	}
	req.Customer, req.SSE = c.customer, c.sse
	return req, nil
}

// parseDirective reports whether a directive header has the value REPLACE rather than COPY. For any
// other value it returns an error with the message errorMessage.
func (c *call) parseDirective(header, errorMessage string) (replace bool, err error) {
	switch c.header(header) {
	case "", "COPY":
		return false, nil
	case "REPLACE":
		return true, nil
	}
	return false, badArgument("%s", errorMessage)
}
