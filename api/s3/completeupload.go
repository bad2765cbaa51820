package s3

import (
	"strconv"
	"strings"

	"holdfast/api/s3/checksums"
	"holdfast/api/s3/s3xml"
	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// completeUpload implements CompleteMultipartUpload.
func (c *call) completeUpload() error {
	req, err := c.parseCompleteRequest()
	if err != nil {
		return err
	}
	doc, err := c.readXML("CompleteMultipartUpload", maxPartListXML, checksumNotForBody)
	if err != nil {
		return err
	}
	if req.Parts, err = s3xml.ParseParts(doc); err != nil {
		return err
	}
	var res object.PutResult
	return c.respondWithKeepAlive(func(onPreview object.PreviewFunc) (err error) {
		req.OnPreview = onPreview
		res, err = c.s.cfg.Engine.CompleteUpload(c.ctx, req)
		return err
	}, func() *xmlio.Writer {
		c.resultSize = &res.Size
		c.setVersionHeader(res.VersionID)
		h := newHeaders(c.w.Header())
		c.setEncryptionHeaders(&h, res.SSE)
		c.setExpirationHeader(&h, &res)
		doc := s3xml.CompleteUpload{Location: c.objectURL(), Bucket: c.bucket, Key: c.key, ETag: res.ETag, Checksum: res.Checksum}
		return doc.Encode()
	})
}

// parseCompleteRequest builds the engine request from the headers and the query.
func (c *call) parseCompleteRequest() (object.CompleteRequest, error) {
	req := object.CompleteRequest{Bucket: c.bucket, Key: c.key, Events: c.eventsFunc(c.key, notification.ObjectCreatedMultipart, "")}
	var err error
	if req.UploadID, err = c.uploadID(); err != nil {
		return req, err
	}
	if err = c.parseUploadEncryption(); err != nil {
		return req, err
	}
	req.Customer = c.customer
	if req.Condition, err = c.parseWriteCondition(); err != nil {
		return req, err
	}
	if req.ChecksumType, err = parseChecksumType(c.header(headerChecksumType)); err != nil {
		return req, err
	}
	if req.Checksum, err = c.parseObjectChecksum(req.ChecksumType); err != nil {
		return req, err
	}
	if v := c.header("X-Amz-Mp-Object-Size"); v != "" {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 0 {
			return req, badRequest("Value for x-amz-mp-object-size header is invalid.")
		}
		req.ExpectSize = &n
	}
	return req, nil
}

// parseObjectChecksum returns the checksum that the client expects for the whole object. A
// composite checksum may end with the part count.
func (c *call) parseObjectChecksum(typ metapb.Checksum_Type) (*object.ChecksumValue, error) {
	var v *object.ChecksumValue
	for i := range checksums.All {
		a := checksums.All[i]
		text := c.header(a.Header)
		if text == "" {
			continue
		}
		if v != nil {
			return nil, badRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
		}
		if sum, _, _ := strings.Cut(text, "-"); !a.Valid(sum) { // a malformed checksum cannot match the object
			return nil, kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", strings.ToLower(a.Name))
		}
		v = &object.ChecksumValue{Algorithm: a.ID, Type: typ, Value: text}
	}
	return v, nil
}

// objectURL returns the URL of the new object, using the scheme and host of the request.
func (c *call) objectURL() string {
	scheme := "http://"
	if c.secure {
		scheme = "https://"
	}
	path := c.r.URL.EscapedPath()
	return scheme + c.r.Host + path
}
