package history

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/load"
)

// A client performs one operation at a time, each through a random node.
type client struct {
	*Recorder
	number int
	rand   *rand.Rand
}

func (c *client) run(ctx context.Context) {
	for {
		select {
		case <-c.stop:
			return
		case <-ctx.Done():
			return
		default:
		}
		c.next(ctx)
		if c.cfg.Gap > 0 {
			time.Sleep(time.Duration(c.rand.Int64N(2 * int64(c.cfg.Gap)))) // think time
		}
	}
}

// runOperation performs one random operation and records it in the history.
func (c *client) next(ctx context.Context) {
	slot := c.rand.IntN(hotKeys)
	name, known := c.use(slot)
	in := input{key: name, kind: c.choose(len(known) > 0)}
	var about version
	if len(known) > 0 {
		about = known[c.rand.IntN(len(known))]
	}
	switch in.kind {
	case put, putIfAbsent, putIfMatch:
		in.value = c.values.Add(1)
	}
	switch in.kind {
	case putIfMatch, getVersion, removeVersion:
		in.want = about.value
	}
	ctx, cancel := context.WithTimeout(ctx, attemptLimit)
	defer cancel()
	core := c.cfg.Fronts.Some(c.rand).Core()
	call := c.history.now()
	v, err := c.ask(ctx, core, in, about)
	out := output{value: 0}
	switch code := minio.ToErrorResponse(err).Code; {
	case err == nil:
		c.learn(slot, name, v)
		if in.kind == get || in.kind == getVersion {
			out.value = v.value
		}
		if in.kind == getVersion && v.value != in.want {
			out.failed = true // the server returned a different version, which is never valid
		}
	case !load.Refused(err):
		out.unknown = true
	case code == "NoSuchKey" || code == "NoSuchVersion" || code == "PreconditionFailed" || code == "MethodNotAllowed":
		out.failed = true
	default: // a conflict or throttling: not applied, and reveals nothing about the key
		return
	}
	c.history.add(c.number, in, out, call)
}

// chooseOperation returns a random kind of operation. Some kinds are possible only if a version of
// the key is known.
func (c *client) choose(known bool) kind {
	n := c.rand.IntN(100)
	switch {
	case n < 30:
		return get
	case n < 58 || !known && n >= 66:
		return put
	case n < 66:
		return putIfAbsent
	case n < 76:
		return putIfMatch
	case n < 84:
		return getVersion
	case n < 93:
		return remove
	}
	return removeVersion
}

// sendRequest performs the operation. Copies and multipart uploads take several requests.
func (c *client) ask(ctx context.Context, core *minio.Core, in input, about version) (version, error) {
	bucket := c.cfg.Bucket
	switch in.kind {
	case get, getVersion:
		id := ""
		if in.kind == getVersion {
			id = about.id
		}
		value, v, err := read(ctx, core, bucket, in.key, id)
		v.value = value
		return v, err
	case remove:
		return version{}, core.RemoveObject(ctx, bucket, in.key, minio.RemoveObjectOptions{})
	case removeVersion:
		return version{}, core.RemoveObject(ctx, bucket, in.key, minio.RemoveObjectOptions{VersionID: about.id})
	}
	opts := minio.PutObjectOptions{DisableContentSha256: true}
	switch in.kind {
	case putIfAbsent:
		opts.SetMatchETagExcept("*")
	case putIfMatch:
		opts.SetMatchETag(about.etag)
	default:
		switch c.rand.IntN(8) {
		case 0:
			return c.copy(ctx, core, in)
		case 1:
			return c.complete(ctx, core, in)
		}
	}
	body := c.body(in.value)
	up, err := core.PutObject(ctx, bucket, in.key, bytes.NewReader(body), int64(len(body)), "", "", opts)
	return version{in.value, up.VersionID, up.ETag}, err
}

// putByCopy creates a version by copying from a private source object.
func (c *client) copy(ctx context.Context, core *minio.Core, in input) (version, error) {
	source, body := fmt.Sprintf("source/%d", in.value), c.body(in.value)
	if _, err := core.PutObject(ctx, c.cfg.Bucket, source, bytes.NewReader(body), int64(len(body)), "", "", minio.PutObjectOptions{}); err != nil {
		return version{}, err
	}
	up, err := core.Client.CopyObject(ctx, minio.CopyDestOptions{Bucket: c.cfg.Bucket, Object: in.key}, minio.CopySrcOptions{Bucket: c.cfg.Bucket, Object: source})
	return version{in.value, up.VersionID, up.ETag}, err
}

// putMultipart creates a version with a single-part multipart upload.
func (c *client) complete(ctx context.Context, core *minio.Core, in input) (version, error) {
	id, err := core.NewMultipartUpload(ctx, c.cfg.Bucket, in.key, minio.PutObjectOptions{})
	if err != nil {
		return version{}, err
	}
	body := c.body(in.value)
	part, err := core.PutObjectPart(ctx, c.cfg.Bucket, in.key, id, 1, bytes.NewReader(body), int64(len(body)), minio.PutObjectPartOptions{})
	if err != nil {
		return version{}, err
	}
	up, err := core.CompleteMultipartUpload(ctx, c.cfg.Bucket, in.key, id, []minio.CompletePart{{PartNumber: 1, ETag: part.ETag}}, minio.PutObjectOptions{})
	return version{in.value, up.VersionID, up.ETag}, err
}

const (
	// A smallBody is stored inline in the metadata, and a largeBody is stored as shards.
	smallBody, largeBody = 100, 20_000
	largePercent         = 20
)

// newBody returns an object body that encodes value.
func (c *client) body(value uint32) []byte {
	n := smallBody
	if c.rand.IntN(100) < largePercent {
		n = largeBody
	}
	return []byte(fmt.Sprintf("%010d", value) + strings.Repeat(".", n-10))
}

// readVersion reads a version, or the current one if id is "", and decodes its value.
func read(ctx context.Context, core *minio.Core, bucket, key, id string) (value uint32, v version, err error) {
	body, info, _, err := core.GetObject(ctx, bucket, key, minio.GetObjectOptions{VersionID: id})
	if err != nil {
		return 0, v, err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return 0, v, err
	}
	if _, err := fmt.Sscanf(string(text[:min(10, len(text))]), "%010d", &value); err != nil || len(text) != smallBody && len(text) != largeBody {
		return 0, v, fmt.Errorf("history: read a body of %d bytes that no client wrote", len(text))
	}
	return value, version{value, info.VersionID, info.ETag}, nil
}
