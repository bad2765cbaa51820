package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/scripts/faults/census"
	"holdfast/scripts/faults/load"
)

// A keyOperation is a test operation that has exclusive use of one key. It records the versions
// that the key should have before and after the operation, newest first.
type keyOperation struct {
	bucket, key   string
	before, after []string // content digests or deleteMarker
	sse           encrypt.ServerSide
	do            func(context.Context) error // sends the request; safe to retry
	acknowledged  bool
}

// deleteMarker represents a delete marker in a list of versions.
const deleteMarker = "marker"

// Object sizes for each storage path. A small body is stored inline, a medium body is stored in the
// shard log, and a large body spans several stripes.
const smallBody, mediumBody, largeBody = 3 << 10, 200 << 10, 3<<20 + 17

// An operation is a named kind of request. Its prepare function creates a keyOperation, and runs
// before any fault is injected.
type operation struct {
	name    string
	prepare func(context.Context, *crashTest) (*keyOperation, error)
}

// crashOperations lists the operations during which "faults walk" injects faults.
var crashOperations = []operation{
	{"put small", func(ctx context.Context, w *crashTest) (*keyOperation, error) {
		return w.preparePut(ctx, versionedBucket, nil, smallBody)
	}},
	{"put large", func(ctx context.Context, w *crashTest) (*keyOperation, error) {
		return w.preparePut(ctx, plainBucket, nil, largeBody)
	}},
	{"overwrite", func(ctx context.Context, w *crashTest) (*keyOperation, error) {
		return w.preparePut(ctx, plainBucket, []int{largeBody}, mediumBody)
	}},
	{"new version", func(ctx context.Context, w *crashTest) (*keyOperation, error) {
		return w.preparePut(ctx, versionedBucket, []int{mediumBody, smallBody}, mediumBody)
	}},
	{"complete", prepareComplete},
	{"copy", prepareCopy},
	{"delete", func(ctx context.Context, w *crashTest) (*keyOperation, error) {
		return w.prepareDelete(ctx, plainBucket, false)
	}},
	{"delete marker", func(ctx context.Context, w *crashTest) (*keyOperation, error) {
		return w.prepareDelete(ctx, versionedBucket, false)
	}},
	{"delete version", func(ctx context.Context, w *crashTest) (*keyOperation, error) {
		return w.prepareDelete(ctx, versionedBucket, true)
	}},
}

// newKeyOperation returns an operation on a new key, after writing one version for each of the
// given sizes. Half of the keys use SSE-C.
func (t *crashTest) newKeyOperation(ctx context.Context, bucket string, sizes ...int) (op *keyOperation, err error) {
	op = &keyOperation{bucket: bucket, key: fmt.Sprintf("k%06d", len(t.completed))}
	if t.rand.IntN(2) == 0 {
		if op.sse, err = encrypt.NewSSEC(load.CustomerKey(0)); err != nil {
			return nil, err
		}
	}
	for _, size := range sizes {
		body := t.randomBody(size)
		if err := t.put(ctx, op, body); err != nil {
			return nil, err
		}
		op.before = op.versionsAfterPut(digest(body))
	}
	return op, nil
}

func (t *crashTest) randomBody(size int) []byte {
	b := make([]byte, size)
	for i := 0; i < len(b); i += 8 {
		x := t.rand.Uint64()
		for j := i; j < min(i+8, len(b)); j++ {
			b[j], x = byte(x), x>>8
		}
	}
	return b
}

func digest(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:6])
}

// versionsAfterPut returns the key's expected versions after a new one has been written.
func (o *keyOperation) versionsAfterPut(newDigest string) []string {
	if o.bucket == plainBucket {
		return []string{newDigest}
	}
	return append([]string{newDigest}, o.before...)
}

// setAction sets the request that the operation sends and the versions that the key should have
// afterwards. It returns the receiver.
func (o *keyOperation) setAction(wantVersions []string, request func(context.Context) error) *keyOperation {
	o.after = wantVersions
	o.do = func(ctx context.Context) error {
		err := request(ctx)
		o.acknowledged = err == nil
		return err
	}
	return o
}

func (t *crashTest) put(ctx context.Context, op *keyOperation, body []byte) error {
	_, err := t.core.PutObject(ctx, op.bucket, op.key, bytes.NewReader(body), int64(len(body)), "", "", minio.PutObjectOptions{ServerSideEncryption: op.sse, DisableContentSha256: true})
	if err == nil {
		t.stats.Writes++
	}
	return err
}

// preparePut prepares a PutObject on a key that already has versions of the given sizes.
func (t *crashTest) preparePut(ctx context.Context, bucket string, existingSizes []int, size int) (*keyOperation, error) {
	d, err := t.newKeyOperation(ctx, bucket, existingSizes...)
	if err != nil {
		return nil, err
	}
	body := t.randomBody(size)
	return d.setAction(d.versionsAfterPut(digest(body)), func(ctx context.Context) error { return t.put(ctx, d, body) }), nil
}

// prepareComplete prepares the completion of a two-part upload.
func prepareComplete(ctx context.Context, t *crashTest) (*keyOperation, error) {
	d, err := t.newKeyOperation(ctx, versionedBucket, smallBody)
	if err != nil {
		return nil, err
	}
	body := t.randomBody(minPartSize + mediumBody)
	upload, err := t.core.NewMultipartUpload(ctx, d.bucket, d.key, minio.PutObjectOptions{ServerSideEncryption: d.sse})
	if err != nil {
		return nil, err
	}
	var parts []minio.CompletePart
	for i, piece := range [][]byte{body[:minPartSize], body[minPartSize:]} {
		p, err := t.core.PutObjectPart(ctx, d.bucket, d.key, upload, i+1, bytes.NewReader(piece), int64(len(piece)), minio.PutObjectPartOptions{SSE: d.sse, DisableContentSha256: true})
		if err != nil {
			return nil, err
		}
		parts = append(parts, minio.CompletePart{PartNumber: i + 1, ETag: p.ETag})
	}
	return d.setAction(d.versionsAfterPut(digest(body)), func(ctx context.Context) error {
		_, err := t.core.CompleteMultipartUpload(ctx, d.bucket, d.key, upload, parts, minio.PutObjectOptions{ServerSideEncryption: d.sse})
		return err
	}), nil
}

// minPartSize is the minimum size that S3 allows for a part of a multipart upload, other than the
// last part.
const minPartSize = 5 << 20

// prepareCopy prepares a copy that overwrites a small object with a large one.
func prepareCopy(ctx context.Context, t *crashTest) (*keyOperation, error) {
	source, err := t.newKeyOperation(ctx, versionedBucket, largeBody)
	if err != nil {
		return nil, err
	}
	source.after = source.before
	t.completed = append(t.completed, source)
	d, err := t.newKeyOperation(ctx, plainBucket, smallBody)
	if err != nil {
		return nil, err
	}
	from := minio.CopySrcOptions{Bucket: source.bucket, Object: source.key}
	if source.sse != nil {
		from.Encryption = encrypt.SSECopy(source.sse)
	}
	return d.setAction(source.before, func(ctx context.Context) error {
		_, err := t.core.Client.CopyObject(ctx, minio.CopyDestOptions{Bucket: d.bucket, Object: d.key, Encryption: d.sse}, from)
		return err
	}), nil
}

// prepareDelete prepares a DeleteObject request. If byVersionID is true, the request deletes only
// the newer of the object's two versions.
func (t *crashTest) prepareDelete(ctx context.Context, bucket string, byVersionID bool) (*keyOperation, error) {
	d, err := t.newKeyOperation(ctx, bucket, largeBody, mediumBody)
	if err != nil {
		return nil, err
	}
	var opts minio.RemoveObjectOptions
	after := []string{}
	switch {
	case byVersionID:
		info, err := t.core.StatObject(ctx, d.bucket, d.key, minio.StatObjectOptions{ServerSideEncryption: d.sse})
		if err != nil {
			return nil, err
		}
		opts.VersionID, after = info.VersionID, d.before[1:]
	case bucket == versionedBucket:
		after = d.versionsAfterPut(deleteMarker)
	}
	return d.setAction(after, func(ctx context.Context) error { return t.core.RemoveObject(ctx, d.bucket, d.key, opts) }), nil
}

// readVersions returns the digests of all versions of the operation's key, newest first. It
// cross-checks the listings, the sizes, the ETags and the result of a read without a version ID,
// and returns an error if they are inconsistent.
func (t *crashTest) readVersions(ctx context.Context, op *keyOperation) ([]string, error) {
	defer func(began time.Time) { t.stats.VerifyTime += time.Since(began) }(time.Now())
	all := []string{}
	var newest minio.ObjectInfo
	for o := range t.core.Client.ListObjects(ctx, op.bucket, minio.ListObjectsOptions{Prefix: op.key, WithVersions: true, Recursive: true}) {
		switch {
		case o.Err != nil:
			return nil, fmt.Errorf("listing the versions of %s/%s: %w", op.bucket, op.key, o.Err)
		case o.IsLatest != (len(all) == 0):
			return nil, fmt.Errorf("version %d of %s/%s has an incorrect IsLatest value: %v", len(all)+1, op.bucket, op.key, o.IsLatest)
		case o.IsDeleteMarker:
			all = append(all, deleteMarker)
			continue
		}
		sum, err := t.readVersion(ctx, op, o, o.VersionID)
		if err != nil {
			return nil, err
		}
		if len(all) == 0 {
			newest = o
		}
		all = append(all, sum)
	}
	listed := minio.ObjectInfo{}
	for o := range t.core.Client.ListObjects(ctx, op.bucket, minio.ListObjectsOptions{Prefix: op.key, Recursive: true}) {
		if o.Err != nil {
			return nil, fmt.Errorf("list %s/%s: %w", op.bucket, op.key, o.Err)
		}
		listed = o
	}
	if listed.ETag != newest.ETag || listed.Size != newest.Size {
		return nil, fmt.Errorf("%s/%s: listing has size %d, ETag %q; want size %d, ETag %q", op.bucket, op.key, listed.Size, listed.ETag, newest.Size, newest.ETag)
	}
	sum, err := t.readVersion(ctx, op, newest, "")
	var gone minio.ErrorResponse
	if errors.As(err, &gone) && gone.Code == minio.NoSuchKey && newest.ETag == "" {
		return all, nil
	}
	if err == nil && (len(all) == 0 || sum != all[0]) {
		err = fmt.Errorf("digest mismatch for %s/%s: got %s, want the first of the version digests %v", op.bucket, op.key, sum, all)
	}
	return all, err
}

// readVersion reads one version of the operation's key and returns its digest. An empty versionID
// selects the newest version. The size and ETag must match the listed values.
func (t *crashTest) readVersion(ctx context.Context, op *keyOperation, listed minio.ObjectInfo, versionID string) (string, error) {
	body, info, _, err := t.core.GetObject(ctx, op.bucket, op.key, minio.GetObjectOptions{ServerSideEncryption: op.sse, VersionID: versionID})
	if err != nil {
		return "", fmt.Errorf("read version %q of %s/%s: %w", versionID, op.bucket, op.key, err)
	}
	defer body.Close()
	content, err := io.ReadAll(body)
	if err == nil && (int64(len(content)) != listed.Size || info.ETag != listed.ETag) {
		err = errors.New("size or ETag does not match the listing")
	}
	if err != nil {
		return "", fmt.Errorf("cannot read listed version %q of %s/%s: %w", versionID, op.bucket, op.key, err)
	}
	t.stats.Reads++
	return digest(content), nil
}

// checkDrives verifies the contents of the drives with package census. The server must be stopped.
func (t *crashTest) checkDrives(ctx context.Context) error {
	var drives []string
	for _, d := range t.disks {
		drives = append(drives, d.Dir)
	}
	found, err := census.Verify(ctx, census.Config{Drives: drives})
	if err != nil {
		return err
	}
	t.page.Logf("%s", found)
	return found.Err()
}
