package s3

import (
	"io"
	"net/http"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/notification"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/object/ciphertext"
)

// putObject implements PutObject.
func (c *call) putObject(b *object.BucketInfo) error {
	if c.header(headerReplica) != "" {
		return c.putReplica(b)
	}
	a, err := c.parseAttributes(b)
	if err != nil {
		return err
	}
	if c.header(ciphertext.Header) != "" {
		return c.putCiphertext(a)
	}
	if err := c.parseWriteEncryption(b); err != nil {
		return err
	}
	cond, err := params.WriteCondition(c.r.Header)
	if err != nil {
		return err
	}
	u, err := c.openUploadBody()
	if err != nil {
		return err
	}
	if err := requireChecksumForLock(&a, &u); err != nil {
		return err
	}
	res, err := c.s.cfg.Engine.Put(c.ctx, object.PutRequest{
		Bucket: c.bucket, Key: c.key, Body: u.body, Size: u.size, ContentMD5: u.md5, Checksum: u.checksum,
		Customer: c.keys.Customer, SSE: c.keys.SSE, Condition: cond, Attributes: a,
		Events: c.eventsFunc(c.key, notification.ObjectCreatedPut, ""),
	})
	if err != nil {
		return err
	}
	h := newHeaders(c.w.Header())
	h.set("ETag", quoteETag(res.ETag))
	c.w.setVersionHeader(res.VersionID)
	c.setExpirationHeader(&h, &res)
	setChecksumHeaders(&h, res.Checksum)
	c.setEncryptionHeaders(&h, c.keys.SSE)
	c.w.sendEmpty(http.StatusOK)
	return nil
}

// uploadBody is a stream of object data with its expected size and checksums.
type uploadBody struct {
	body     io.Reader
	size     int64
	md5      []byte
	checksum *object.Checksum
}

// openUploadBody opens the body of PutObject or UploadPart. It validates the headers first, so that
// the client gets 100 Continue only if they are acceptable.
func (c *call) openUploadBody() (uploadBody, error) {
	var u uploadBody
	var err error
	if u.md5, err = params.ContentMD5(c.r.Header); err != nil {
		return u, err
	}
	checksum, err := params.BodyChecksum(c.r.Header, c.payload.Trailers)
	if err != nil {
		return u, err
	}
	if c.payload.DecodedLength > object.MaxPutSize {
		return u, s3err.Standard(kind.EntityTooLarge)
	}
	body, size, trailers, err := c.openContent()
	if err != nil {
		return u, err
	}
	u.body, u.size, u.checksum = body, size, checksum(trailers)
	return u, nil
}

func quoteETag(etag string) string { return `"` + etag + `"` }
