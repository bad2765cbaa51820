package burst

import (
	"context"
	"errors"

	"github.com/minio/minio-go/v7"
)

// minPartSize is the minimum size in bytes that S3 allows for a part of a multipart upload, other
// than the last part.
const minPartSize = 5 << 20

// errMissingETag represents an error that S3 sends in the body of a 200 response, which the client
// detects by the missing ETag.
var errMissingETag = errors.New("burst: 200 response has no ETag")

// uploadMultipart writes an object in two parts. Each part is either uploaded or copied. The node
// is chosen separately for each request.
func (c *client) uploadMultipart(ctx context.Context) {
	k := c.pickWritableKey()
	opts := minio.PutObjectOptions{ServerSideEncryption: k.kind.sse}
	id, err := c.pickFront().Core().NewMultipartUpload(ctx, c.l.cfg.Bucket, k.name, opts)
	if err != nil {
		c.l.recordOperation("create upload", err)
		return
	}
	var body content
	parts := make([]minio.CompletePart, 2)
	for i, least := range []int64{minPartSize, 0} {
		part, err := c.uploadPart(ctx, k, id, i+1, least, &parts[i])
		if err != nil {
			return // abandon the upload, as real clients do
		}
		body = append(body, part...)
	}
	c.write(ctx, "complete", k, object{content: body}, func(ctx context.Context, core *minio.Core) error {
		_, err := core.CompleteMultipartUpload(ctx, c.l.cfg.Bucket, k.name, id, parts, opts)
		return err
	})
}

// findCopySource looks for an object to copy into a part of k. The object must be larger than
// minSize and have a different key. It returns the object and its key, or nil if it finds none.
func (c *client) findCopySource(k *key, minSize int64) (*key, *object) {
	for range keysPerClient {
		if from := c.pickWritableKey(); from != k {
			if o := from.definiteObject(); o != nil && o.content.size() > minSize {
				return from, o
			}
		}
	}
	return nil, nil
}

// uploadPart stores a part of at least minSize bytes. If a large enough object exists, it copies a
// range of that object. Otherwise it uploads new content.
func (c *client) uploadPart(ctx context.Context, k *key, uploadID string, partNumber int, minSize int64, completed *minio.CompletePart) (content, error) {
	core, customer := c.pickFront().Core(), k.kind.customerKey()
	if source, o := c.findCopySource(k, minSize); o != nil {
		spare := o.content.size() - max(1, minSize)
		from := c.rand.Int64N(spare + 1)
		to := o.content.size() - c.rand.Int64N(spare-from+1)
		p, err := core.CopyObjectPart(ctx, c.l.cfg.Bucket, source.name, c.l.cfg.Bucket, k.name, uploadID, partNumber, from, to-from, copyHeaders(source.kind, customer))
		if *completed = p; err == nil && p.ETag == "" {
			err = errMissingETag
		}
		c.l.recordOperation("copy part", err)
		return o.content.slice(from, to), err
	}
	body := c.newContent(k, max(1, minSize+randomSize(c.rand, c.l.boundaries[:len(c.l.boundaries)/2])))
	p, err := core.PutObjectPart(ctx, c.l.cfg.Bucket, k.name, uploadID, partNumber, c.l.generator.newReader(body), body.size(),
		minio.PutObjectPartOptions{SSE: customer, DisableContentSha256: true})
	*completed = minio.CompletePart{PartNumber: partNumber, ETag: p.ETag}
	c.l.recordOperation("send part", err)
	return body, err
}
