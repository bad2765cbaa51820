package s3

import (
	"io"
	"net/http"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/api/s3/s3xml"
	"holdfast/bucket/notification"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// copyObject implements CopyObject. Copying an object onto itself updates it in place, for example
// to rotate its SSE-C key.
func (c *call) copyObject(b *object.BucketInfo) error {
	req, err := c.parseCopyRequest(b)
	if err != nil {
		return err
	}
	if req.Bucket == req.Source.Bucket && req.Key == req.Source.Key && req.Source.VersionID == "" && !copyModifiesObject(&req, c.r.Header) {
		return s3err.BadRequest("This copy request is illegal because it is trying to copy an object to itself without changing the object's metadata, storage class, website redirect location or encryption attributes.")
	}
	var res object.PutResult
	return c.respondWithKeepAlive(func(onPreview object.PreviewFunc) (err error) {
		req.OnPreview = onPreview
		res, err = c.s.cfg.Engine.Copy(c.ctx, req)
		return err
	}, func() *xmlio.Writer {
		c.w.resultSize = &res.Size
		h := newHeaders(c.w.Header())
		c.w.setVersionHeader(res.VersionID)
		setSourceVersionHeader(&h, res.SourceVersionID)
		c.setExpirationHeader(&h, &res)
		c.setEncryptionHeaders(&h, c.keys.SSE)
		return s3xml.CopyObject(res.Modified, res.ETag, res.Checksum)
	})
}

// setSourceVersionHeader adds the ID of the copied version to the response, if the source bucket is
// versioned.
func setSourceVersionHeader(h *headers, version string) {
	if version != "" && version != "null" {
		h.set("x-amz-copy-source-version-id", version)
	}
}

func (c *call) parseCopyRequest(b *object.BucketInfo) (object.CopyRequest, error) {
	req := object.CopyRequest{Bucket: c.bucket, Key: c.key, Events: c.eventsFunc(c.key, notification.ObjectCreatedCopy, "")}
	var err error
	if req.Attributes, err = c.parseAttributes(b); err != nil {
		return req, err
	}
	if err = c.parseWriteEncryption(b); err != nil {
		return req, err
	}
	if req.Source, err = c.parseSourceHeaders(); err != nil {
		return req, err
	}
	if req.Condition, err = params.WriteCondition(c.r.Header); err != nil {
		return req, err
	}
	if req.Replace, err = params.Directive(c.r.Header, "X-Amz-Metadata-Directive", "Unknown metadata directive."); err != nil {
		return req, err
	}
	if req.ReplaceTags, err = params.Directive(c.r.Header, "X-Amz-Tagging-Directive", "Unknown tagging directive."); err != nil {
		return req, err
	}
	req.Customer, req.SSE = c.keys.Customer, c.keys.SSE
	req.ChecksumAlgorithm, err = params.ChecksumAlgorithm(c.r.Header)
	return req, err
}

// parseSourceHeaders parses all headers that describe the source of a copy.
func (c *call) parseSourceHeaders() (object.CopySource, error) {
	if len(c.r.Header[params.HeaderCopySource]) > 1 {
		return object.CopySource{}, params.InvalidCopySource("x-amz-copy-source was given more than once.")
	}
	if c.hasBody() {
		return object.CopySource{}, s3err.BadRequest("The request included a body. Requests of this type must not include a non-empty body.")
	}
	src, err := params.ParseCopySource(c.header(params.HeaderCopySource))
	if err != nil {
		return src, err
	}
	if err := c.checkSourceOwner(src.Bucket); err != nil {
		return src, err
	}
	if err := c.keys.ParseSource(c.r.Header); err != nil {
		return src, err
	}
	src.Customer = c.keys.Source
	src.Condition = params.ReadCondition(c.r.Header, params.PrefixCopySource, c.s.cfg.Now())
	src.Authorize = c.reauthorizeSource
	return src, nil
}

// hasBody reports whether the request has a non-empty body. If the length is unknown, it consumes
// the first byte.
func (c *call) hasBody() bool {
	if c.payload.DecodedLength >= 0 || c.r.Body == nil {
		return c.payload.DecodedLength > 0
	}
	n, _ := io.ReadFull(c.r.Body, make([]byte, 1))
	return n > 0
}

// copyModifiesObject reports whether copying an object onto itself would change it.
func copyModifiesObject(req *object.CopyRequest, h http.Header) bool {
	_, class := h["X-Amz-Storage-Class"]
	return req.Replace || req.ReplaceTags || class || req.Customer != nil || req.SSE.Method != 0 || req.Source.Customer != nil ||
		req.ChecksumAlgorithm != metapb.Checksum_NONE
}
