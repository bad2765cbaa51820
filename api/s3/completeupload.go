package s3

import (
	"strconv"
	"strings"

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
	doc, err := c.readXML("CompleteMultipartUpload", maxLongXML, checksumNotForBody)
	if err != nil {
		return err
	}
	if req.Parts, err = parseParts(doc); err != nil {
		return err
	}
	var res object.PutResult
	return c.respondWithKeepAlive(func(onPreview object.PreviewFunc) (err error) {
		req.OnPreview = onPreview
		res, err = c.s.cfg.Engine.CompleteUpload(c.ctx, req)
		return err
	}, func(x *xmlio.Writer) {
		c.setVersionHeader(res.VersionID)
		h := newHeaders(c.w.Header())
		c.setEncryptionHeaders(&h, res.SSE)
		c.setExpirationHeader(&h, &res)
		x.Root("CompleteMultipartUploadResult")
		x.Elem("Location", c.objectURL())
		x.Elem("Bucket", c.bucket)
		x.Elem("Key", c.key)
		x.ETag(res.ETag)
		writeChecksum(x, res.Checksum)
		x.Close("CompleteMultipartUploadResult")
	})
}

// parseCompleteRequest builds the engine request from the headers and the query.
func (c *call) parseCompleteRequest() (object.CompleteRequest, error) {
	req := object.CompleteRequest{Bucket: c.bucket, Key: c.key, Events: c.announceFunc(c.key, notification.ObjectCreatedMultipart, "")}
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
	if err := c.rejectUnsupportedChecksums(); err != nil {
		return nil, err
	}
	var v *object.ChecksumValue
	for i := range algorithms {
		a := algorithms[i]
		text := c.header(a.header)
		if text == "" {
			continue
		}
		if v != nil {
			return nil, badRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
		}
		if sum, _, _ := strings.Cut(text, "-"); !a.valid(sum) { // a malformed checksum cannot match the object
			return nil, kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", strings.ToLower(a.name))
		}
		v = &object.ChecksumValue{Algorithm: a.id, Type: typ, Value: text}
	}
	return v, nil
}

// parseParts parses the part list of CompleteMultipartUpload. It returns nil for an empty body, so
// that the engine can report a missing upload before it rejects the empty list.
func parseParts(doc xmlio.Doc) ([]object.CompletePart, error) {
	if doc == nil {
		return nil, nil
	}
	parts := make([]object.CompletePart, 0, len(doc)/3)
	for i, n := range doc.Children(0) {
		if n.Name != "Part" {
			continue
		}
		if len(parts) == object.MaxParts {
			return nil, standardError(kind.MalformedXML)
		}
		p, err := parsePart(doc, i)
		if err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	if len(parts) == 0 {
		return nil, standardError(kind.MalformedXML)
	}
	return parts, nil
}

func parsePart(doc xmlio.Doc, i int) (object.CompletePart, error) {
	var p object.CompletePart
	for _, n := range doc.Children(i) {
		switch {
		case n.Name == "PartNumber":
			number, err := strconv.Atoi(strings.TrimSpace(n.Text))
			if err != nil {
				return p, standardError(kind.MalformedXML)
			}
			if p.Number, err = parsePartNumber(strconv.Itoa(number)); err != nil {
				return p, err
			}
		case n.Name == "ETag":
			p.ETag = unquoteETag(strings.TrimSpace(n.Text))
		case strings.HasPrefix(n.Name, "Checksum"):
			a := algorithmByElement(n.Name)
			if a == nil || p.Checksum != "" {
				return p, badRequest("Expecting a single Checksum element of a known algorithm in each part.")
			}
			p.Checksum, p.ChecksumAlgorithm = strings.TrimSpace(n.Text), a.id
			if !a.valid(p.Checksum) {
				return p, badRequest("Value for %s is invalid.", a.element)
			}
		}
	}
	if p.Number == 0 || p.ETag == "" {
		return p, standardError(kind.MalformedXML)
	}
	return p, nil
}

func algorithmByElement(name string) *algorithm {
	for i := range algorithms {
		if algorithms[i].element == name {
			return algorithms[i]
		}
	}
	return nil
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
