package s3

import (
	"net/http"
	"strconv"

	"holdfast/identity/policy"
	"holdfast/internal/id"
	"holdfast/internal/xmlio"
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
	x := xmlio.New(min(smallXMLWriter+256*len(page.Parts), maxListWriter))
	defer x.Free()
	x.Root("ListPartsResult")
	x.Elem("Bucket", c.bucket)
	x.Elem("Key", c.key)
	x.Elem("UploadId", id)
	c.writeOwner(x, "Initiator", page.Initiator)
	c.writeOwner(x, "Owner", page.Owner)
	x.Elem("StorageClass", storageClass(page.StorageClass))
	x.Number("PartNumberMarker", int64(after))
	next := 0 // AWS returns this marker even on the last page
	if n := len(page.Parts); n > 0 {
		next = page.Parts[n-1].Number
	}
	x.Number("NextPartNumberMarker", int64(next))
	x.Number("MaxParts", int64(limit))
	x.Boolean("IsTruncated", page.More)
	writeUploadChecksum(x, &page.UploadInfo)
	for i := range page.Parts {
		writePart(x, &page.Parts[i])
	}
	x.Close("ListPartsResult")
	c.sendXML(http.StatusOK, x)
	return nil
}

func writePart(x *xmlio.Writer, p *object.PartInfo) {
	x.Open("Part")
	x.Number("PartNumber", int64(p.Number))
	x.Time("LastModified", p.Modified)
	x.ETag(p.ETag)
	x.Number("Size", p.Size)
	writePartChecksum(x, p.Checksum)
	x.Close("Part")
}

func writePartChecksum(x *xmlio.Writer, v *object.ChecksumValue) {
	if v == nil {
		return
	}
	if a := algorithmByID(v.Algorithm); a != nil {
		x.Elem(a.element, v.Value)
	}
}

func writeUploadChecksum(x *xmlio.Writer, u *object.UploadInfo) {
	if a := algorithmByID(u.ChecksumAlgorithm); a != nil {
		x.Elem("ChecksumAlgorithm", a.name)
		x.Elem("ChecksumType", u.ChecksumType.String())
	}
}

func storageClass(class string) string {
	if class == "" {
		return "STANDARD"
	}
	return class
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
	x := xmlio.New(min(smallXMLWriter+400*len(page.Entries), maxListWriter))
	defer x.Free()
	x.Root("ListMultipartUploadsResult")
	x.Elem("Bucket", c.bucket)
	x.Key("KeyMarker", c.query.get("key-marker"), encode)
	x.Elem("UploadIdMarker", marker)
	var last object.UploadEntry // AWS returns the next markers even on the last page
	if n := len(page.Entries); n > 0 {
		last = page.Entries[n-1]
	}
	x.Key("NextKeyMarker", last.Key, encode)
	x.Elem("NextUploadIdMarker", last.UploadID)
	if req.Prefix != "" {
		x.Key("Prefix", req.Prefix, encode)
	}
	if req.Delimiter != "" {
		x.Key("Delimiter", req.Delimiter, encode)
	}
	if encode {
		x.Elem("EncodingType", "url")
	}
	x.Number("MaxUploads", int64(limit))
	x.Boolean("IsTruncated", page.More)
	c.writeUploads(x, page.Entries, encode)
	x.Close("ListMultipartUploadsResult")
	c.sendXML(http.StatusOK, x)
	return nil
}

func (c *call) parseListUploadsRequest() (req object.ListUploadsRequest, encode bool, limit int, err error) {
	q := c.query
	req = object.ListUploadsRequest{Bucket: c.bucket, Prefix: q.get("prefix"), Delimiter: q.get("delimiter"), KeyAfter: q.get("key-marker")}
	if req.KeyAfter != "" { // upload-id-marker is ignored without key-marker
		req.UploadAfter = q.get("upload-id-marker")
		if _, err := id.Parse[id.Upload](req.UploadAfter); err != nil && req.UploadAfter != "" {
			return req, false, 0, invalidArgumentValue("upload-id-marker", req.UploadAfter, "Invalid uploadId marker")
		}
	}
	// skip all uploads under the common prefix
	if after, rolled := positionAfterMarker(req.KeyAfter, req.Prefix, req.Delimiter); rolled {
		req.KeyAfter, req.UploadAfter, req.AfterPrefix = after, "", true
	}
	if limit, _, err = c.parsePageSize("max-uploads", object.MaxListKeys); err != nil {
		return req, false, 0, err
	}
	req.Limit = limit
	encode, err = c.parseEncodingType()
	return req, encode, limit, err
}

func (c *call) writeUploads(x *xmlio.Writer, entries []object.UploadEntry, encode bool) {
	for i := range entries {
		e := &entries[i]
		if e.CommonPrefix {
			continue
		}
		x.Open("Upload")
		x.Key("Key", e.Key, encode)
		x.Elem("UploadId", e.UploadID)
		c.writeOwner(x, "Initiator", e.Initiator)
		c.writeOwner(x, "Owner", e.Owner)
		x.Elem("StorageClass", storageClass(e.StorageClass))
		x.Time("Initiated", e.Initiated)
		writeUploadChecksum(x, &e.UploadInfo)
		x.Close("Upload")
	}
	for i := range entries {
		if entries[i].CommonPrefix {
			x.Open("CommonPrefixes")
			x.Key("Prefix", entries[i].Key, encode)
			x.Close("CommonPrefixes")
		}
	}
}
