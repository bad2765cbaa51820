package s3

import (
	"net/http"
	"strings"

	"holdfast/api/s3/checksums"
	"holdfast/api/s3/s3xml"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// createUpload implements CreateMultipartUpload.
func (c *call) createUpload() error {
	req := object.CreateUploadRequest{Bucket: c.bucket, Key: c.key, Initiator: c.ownerID()}
	var err error
	if req.Attributes, err = c.parseAttributes(); err != nil {
		return err
	}
	if err = c.parseWriteEncryption(); err != nil {
		return err
	}
	req.Customer, req.SSE = c.customer, c.sse
	if req.ChecksumAlgorithm, req.ChecksumType, err = c.parseUploadChecksum(); err != nil {
		return err
	}
	up, err := c.s.cfg.Engine.CreateUpload(c.ctx, req)
	if err != nil {
		return err
	}
	h := newHeaders(c.w.Header())
	if a := checksums.ByID(req.ChecksumAlgorithm); a != nil {
		h.set("x-amz-checksum-algorithm", a.Name)
		h.set("x-amz-checksum-type", req.ChecksumType.String())
	}
	c.setAbortHeaders(&h, up.Initiated)
	c.setEncryptionHeaders(&h, c.sse)
	doc := s3xml.InitiateUpload{Bucket: c.bucket, Key: c.key, UploadID: up.UploadID}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

// parseUploadChecksum parses the checksum algorithm and type of a multipart upload. As on AWS,
// CRC64NVME supports only FULL_OBJECT, the other CRCs support both types, and all other algorithms
// support only COMPOSITE.
func (c *call) parseUploadChecksum() (metapb.Checksum_Algorithm, metapb.Checksum_Type, error) {
	name, typeName := c.header(headerChecksumAlgorithm), c.header(headerChecksumType)
	if name == "" {
		if typeName != "" {
			return 0, 0, badRequest("The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.")
		}
		return 0, 0, nil
	}
	a, err := parseChecksumAlgorithm(name)
	if err != nil {
		return 0, 0, err
	}
	typ, err := parseChecksumType(typeName)
	if err != nil {
		return 0, 0, err
	}
	full := a.ID == metapb.Checksum_CRC64NVME
	switch {
	case typ == metapb.Checksum_UNSET && full:
		typ = metapb.Checksum_FULL_OBJECT
	case typ == metapb.Checksum_UNSET:
		typ = metapb.Checksum_COMPOSITE
	case typ == metapb.Checksum_FULL_OBJECT && !a.ID.IsCRC(), typ == metapb.Checksum_COMPOSITE && full:
		return 0, 0, badRequest("The %s checksum type cannot be used with the %s checksum algorithm.", typ, strings.ToLower(a.Name))
	}
	return a.ID, typ, nil
}

func parseChecksumType(s string) (metapb.Checksum_Type, error) {
	switch s {
	case "":
		return metapb.Checksum_UNSET, nil
	case "FULL_OBJECT":
		return metapb.Checksum_FULL_OBJECT, nil
	case "COMPOSITE":
		return metapb.Checksum_COMPOSITE, nil
	}
	return 0, badRequest("Value for x-amz-checksum-type header is invalid.")
}

// uploadID returns the uploadId query parameter, which must not be empty.
func (c *call) uploadID() (string, error) {
	id := c.query.get("uploadId")
	if id == "" || len(id) > maxVersionID {
		return "", badArgument("The upload ID is missing or too long.")
	}
	return id, nil
}

// uploadPart implements UploadPart.
func (c *call) uploadPart() error {
	id, number, err := c.parsePartParams()
	if err != nil {
		return err
	}
	if err := c.parsePartEncryption(); err != nil {
		return err
	}
	u, err := c.openUploadBody()
	if err != nil {
		return err
	}
	res, err := c.s.cfg.Engine.PutPart(c.ctx, object.PartRequest{Bucket: c.bucket, Key: c.key, UploadID: id, Number: number,
		Body: u.body, Size: u.size, ContentMD5: u.md5, Checksum: u.checksum, Customer: c.customer})
	if err != nil {
		return err
	}
	h := newHeaders(c.w.Header())
	h.set("ETag", quoteETag(res.ETag))
	if v := res.Checksum; v != nil { // the checksum type applies only to whole objects
		if a := checksums.ByID(v.Algorithm); a != nil {
			h.set(a.WireName, v.Value)
		}
	}
	c.setEncryptionHeaders(&h, res.SSE)
	c.sendEmpty(http.StatusOK)
	return nil
}

// parsePartParams returns the upload ID and part number from the query.
func (c *call) parsePartParams() (id string, number int, err error) {
	if id, err = c.uploadID(); err != nil {
		return "", 0, err
	}
	number, err = s3xml.ParsePartNumber(c.query.get("partNumber"))
	return id, number, err
}

// uploadPartCopy implements UploadPartCopy.
func (c *call) uploadPartCopy() error {
	id, number, err := c.parsePartParams()
	if err != nil {
		return err
	}
	if err := c.parsePartEncryption(); err != nil {
		return err
	}
	src, err := c.parseSourceHeaders()
	if err != nil {
		return err
	}
	if v, ok := c.r.Header["X-Amz-Copy-Source-Range"]; ok {
		if src.Range, err = parseCopyRange(firstValue(v)); err != nil {
			return kind.WithDetails(err, "ArgumentName", "x-amz-copy-source-range", "ArgumentValue", firstValue(v))
		}
	}
	var res object.PartInfo
	return c.respondWithKeepAlive(func(onPreview object.PreviewFunc) (err error) {
		res, err = c.s.cfg.Engine.CopyPart(c.ctx, object.PartCopyRequest{Source: src, Bucket: c.bucket, Key: c.key, UploadID: id,
			Number: number, Customer: c.customer, OnPreview: onPreview})
		return err
	}, func() *xmlio.Writer {
		c.resultSize = &res.Size
		h := newHeaders(c.w.Header())
		setSourceVersionHeader(&h, res.SourceVersionID)
		c.setEncryptionHeaders(&h, res.SSE)
		doc := s3xml.CopyPart{Modified: res.Modified, ETag: res.ETag, Checksum: res.Checksum}
		return doc.Encode()
	})
}

// abortUpload implements AbortMultipartUpload.
func (c *call) abortUpload() error {
	id, err := c.uploadID()
	if err != nil {
		return err
	}
	if _, ok := c.r.Header["X-Amz-If-Match-Initiated-Time"]; ok {
		return notImplemented("Conditional abort of an upload (x-amz-if-match-initiated-time)")
	}
	if err := c.s.cfg.Engine.AbortUpload(c.ctx, c.bucket, c.key, id); err != nil {
		return err
	}
	c.sendEmpty(http.StatusNoContent)
	return nil
}
