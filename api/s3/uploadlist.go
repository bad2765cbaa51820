package s3

import (
	"net/http"
	"strconv"

	"holdfast/api/s3/s3xml"
	"holdfast/identity/policy"
	"holdfast/internal/id"
	"holdfast/object"
)

// listParts implements ListParts.
func (c *call) listParts() error {
	id, err := c.uploadID()
	if err != nil {
		return err
	}
	limit, _, err := c.parsePageSize("max-parts", object.MaxListKeys)
	if err != nil {
		return err
	}
	after := 0
	if v := c.query.get("part-number-marker"); v != "" {
		if after, err = strconv.Atoi(v); err != nil || after < 0 {
			return invalidArgumentValue("part-number-marker", v, "Argument part-number-marker must be an integer between 0 and 2147483647")
		}
	}
	if err := c.parseUploadEncryption(); err != nil {
		return err
	}
	page, err := c.s.cfg.Engine.ListParts(c.ctx, object.ListPartsRequest{Bucket: c.bucket, Key: c.key, UploadID: id, After: after,
		Limit: max(limit, 1), Customer: c.customer})
	if err != nil {
		return err
	}
	// the response includes checksums of the plaintext
	if err := c.authorizeMasterKey(policy.KMSDecrypt, page.SSE); err != nil {
		return err
	}
	if limit == 0 {
		page.Parts, page.More = nil, false
	}
	h := newHeaders(c.w.Header())
	c.setAbortHeaders(&h, page.Initiated)
	doc := s3xml.ListParts{Bucket: c.bucket, Key: c.key, UploadID: id, Marker: after, MaxParts: limit, Page: page, Owners: c.displayOwner}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

// listUploads lists unfinished multipart uploads.
func (c *call) listUploads() error {
	req, encode, limit, err := c.parseListUploadsRequest()
	if err != nil {
		return err
	}
	marker := ""
	if c.query.get("key-marker") != "" {
		marker = c.query.get("upload-id-marker")
	}
	var page object.UploadsPage
	if limit == 0 {
		_, err = c.bucketInfo()
	} else {
		page, err = c.s.cfg.Engine.ListUploads(c.ctx, req)
	}
	if err != nil {
		return err
	}
	doc := s3xml.ListUploads{
		Bucket: c.bucket, Prefix: req.Prefix, Delimiter: req.Delimiter, EncodeKeys: encode,
		KeyMarker: c.query.get("key-marker"), UploadMarker: marker,
		MaxUploads: limit, Page: page, Owners: c.displayOwner,
	}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

func (c *call) parseListUploadsRequest() (req object.ListUploadsRequest, encodeKeys bool, limit int, err error) {
	q := c.query
	req = object.ListUploadsRequest{Bucket: c.bucket, Prefix: q.get("prefix"), Delimiter: q.get("delimiter"), KeyAfter: q.get("key-marker")}
	if req.KeyAfter != "" { // upload-id-marker is ignored without key-marker
		req.UploadAfter = q.get("upload-id-marker")
		if _, err := id.Parse[id.Upload](req.UploadAfter); err != nil && req.UploadAfter != "" {
			return req, false, 0, invalidArgumentValue("upload-id-marker", req.UploadAfter, "Invalid uploadId marker")
		}
	}
	// skip all uploads under the common prefix
	if after, isPrefix := positionAfterMarker(req.KeyAfter, req.Prefix, req.Delimiter); isPrefix {
		req.KeyAfter, req.UploadAfter, req.AfterPrefix = after, "", true
	}
	if limit, _, err = c.parsePageSize("max-uploads", object.MaxListKeys); err != nil {
		return req, false, 0, err
	}
	req.Limit = limit
	encodeKeys, err = c.parseEncodingType()
	return req, encodeKeys, limit, err
}
