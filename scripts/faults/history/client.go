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
		if c.number < c.cfg.Clients {
			c.runOperation(ctx)
		} else {
			c.runSealedOperation(ctx)
		}
		if c.cfg.Gap > 0 {
			time.Sleep(time.Duration(c.rand.Int64N(2 * int64(c.cfg.Gap)))) // think time
		}
	}
}

// runOperation performs one random operation and records it in the history.
func (c *client) runOperation(ctx context.Context) {
	slot := c.rand.IntN(hotKeys)
	name, known := c.acquireKey(slot)
	in := input{key: name, kind: c.chooseOperation(len(known) > 0)}
	var target version
	if len(known) > 0 {
		target = known[c.rand.IntN(len(known))]
	}
	switch in.kind {
	case put, putIfAbsent, putIfMatch:
		in.value = c.values.Add(1)
	}
	switch in.kind {
	case putIfMatch, getVersion, removeVersion:
		in.want = target.value
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	core := c.cfg.Fronts.RandomRunning(c.rand).Core()
	call := c.history.now()
	v, err := c.sendRequest(ctx, core, in, target)
	out := output{value: 0}
	switch code := minio.ToErrorResponse(err).Code; {
	case err == nil:
		c.recordVersion(slot, name, v)
		if in.kind == get || in.kind == getVersion {
			out.value = v.value
		}
		if in.kind == getVersion && v.value != in.want {
			out.failed = true // the server returned a different version, which is never valid
		}
	case !load.IsRejected(err):
		out.unknown = true
	case code == "NoSuchKey" || code == "NoSuchVersion" || code == "PreconditionFailed" || code == "MethodNotAllowed":
		out.failed = true
	default: // a conflict or throttling error; the request was not applied and reveals nothing about the key
		return
	}
	c.history.add(c.number, in, out, call)
}

// chooseOperation picks an operation type at random. Some types require a known version of the key,
// and are picked only if hasVersions is true.
func (c *client) chooseOperation(hasVersions bool) opKind {
	n := c.rand.IntN(100)
	switch {
	case n < 30:
		return get
	case n < 58 || !hasVersions && n >= 66:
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
func (c *client) sendRequest(ctx context.Context, core *minio.Core, in input, target version) (version, error) {
	bucket := c.cfg.Bucket
	switch in.kind {
	case get, getVersion:
		id := ""
		if in.kind == getVersion {
			id = target.id
		}
		value, v, err := readVersion(ctx, core, bucket, in.key, id)
		v.value = value
		return v, err
	case remove:
		return version{}, core.RemoveObject(ctx, bucket, in.key, minio.RemoveObjectOptions{})
	case removeVersion:
		return version{}, core.RemoveObject(ctx, bucket, in.key, minio.RemoveObjectOptions{VersionID: target.id})
	}
	opts := minio.PutObjectOptions{DisableContentSha256: true}
	switch in.kind {
	case putIfAbsent:
		opts.SetMatchETagExcept("*")
	case putIfMatch:
		opts.SetMatchETag(target.etag)
	default:
		switch c.rand.IntN(8) {
		case 0:
			return c.putByCopy(ctx, core, in)
		case 1:
			return c.putMultipart(ctx, core, in)
		}
	}
	body := c.newBody(in.value)
	up, err := core.PutObject(ctx, bucket, in.key, bytes.NewReader(body), int64(len(body)), "", "", opts)
	return version{in.value, up.VersionID, up.ETag}, err
}

// putByCopy creates a version by copying from a private source object.
func (c *client) putByCopy(ctx context.Context, core *minio.Core, in input) (version, error) {
	source, body := fmt.Sprintf("source/%d", in.value), c.newBody(in.value)
	if _, err := core.PutObject(ctx, c.cfg.Bucket, source, bytes.NewReader(body), int64(len(body)), "", "", minio.PutObjectOptions{}); err != nil {
		return version{}, err
	}
	up, err := core.Client.CopyObject(ctx, minio.CopyDestOptions{Bucket: c.cfg.Bucket, Object: in.key}, minio.CopySrcOptions{Bucket: c.cfg.Bucket, Object: source})
	return version{in.value, up.VersionID, up.ETag}, err
}

// putMultipart creates a version with a multipart upload that has only one part.
func (c *client) putMultipart(ctx context.Context, core *minio.Core, in input) (version, error) {
	id, err := core.NewMultipartUpload(ctx, c.cfg.Bucket, in.key, minio.PutObjectOptions{})
	if err != nil {
		return version{}, err
	}
	body := c.newBody(in.value)
	part, err := core.PutObjectPart(ctx, c.cfg.Bucket, in.key, id, 1, bytes.NewReader(body), int64(len(body)), minio.PutObjectPartOptions{})
	if err != nil {
		return version{}, err
	}
	up, err := core.CompleteMultipartUpload(ctx, c.cfg.Bucket, in.key, id, []minio.CompletePart{{PartNumber: 1, ETag: part.ETag}}, minio.PutObjectOptions{})
	return version{in.value, up.VersionID, up.ETag}, err
}

const (
	// Body sizes in bytes. An object of size smallBody is stored inline in the metadata, and an
	// object of size largeBody is stored as shards.
	smallBody, largeBody = 100, 20_000
	largePercent         = 20
)

// newBody returns an object body that encodes value.
func (c *client) newBody(value uint32) []byte {
	n := smallBody
	if c.rand.IntN(100) < largePercent {
		n = largeBody
	}
	return []byte(fmt.Sprintf("%010d", value) + strings.Repeat(".", n-10))
}

// readVersion reads a version of an object and decodes the value in its body. An empty versionID
// selects the current version.
func readVersion(ctx context.Context, core *minio.Core, bucket, key, versionID string) (value uint32, v version, err error) {
	body, info, _, err := core.GetObject(ctx, bucket, key, minio.GetObjectOptions{VersionID: versionID})
	if err != nil {
		return 0, v, err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return 0, v, err
	}
	if _, err := fmt.Sscanf(string(text[:min(10, len(text))]), "%010d", &value); err != nil || len(text) != smallBody && len(text) != largeBody {
		return 0, v, fmt.Errorf("history: response body (%d bytes) does not match any written value", len(text))
	}
	return value, version{value, info.VersionID, info.ETag}, nil
}
