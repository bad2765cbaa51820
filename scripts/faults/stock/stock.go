package stock

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/tags"
)

// Bucket names.
const (
	Plain     = "plain"     // without versioning
	Versioned = "versioned" // with versioning
	Locked    = "locked"    // with object lock
)

// MasterKey is the name of the SSE-KMS master key. It must exist before Fill is called.
const MasterKey = "payroll"

// Version holds the expected attributes of an object version.
type Version struct {
	Bucket, Key, ID string // ID is "null" in an unversioned bucket
	DeleteMarker    bool
	Newest          bool
	Size            int
	SHA256          string
	Metadata        string // value of the user metadata key "colour"
	Tags            string // in x-amz-tagging format
	Mode            string // retention mode, in effect until Until
	Until           time.Time
	Hold            bool
	Encryption      string // SSE-C, SSE-S3, SSE-KMS or ""
	Acknowledged    time.Time
}

// Dataset writes test objects to a cluster and tracks their expected state.
type Dataset struct {
	core     *minio.Core
	rand     *rand.Rand
	key      encrypt.ServerSide // SSE-C key
	versions []*Version         // oldest first
}

// New creates the test buckets and returns an empty Dataset. customerKey is the key for SSE-C
// objects.
func New(ctx context.Context, core *minio.Core, seed uint64, customerKey []byte) (*Dataset, error) {
	s := &Dataset{core: core, rand: rand.New(rand.NewPCG(seed, 7))}
	var err error
	if s.key, err = encrypt.NewSSEC(customerKey); err != nil {
		return nil, err
	}
	for _, b := range []string{Plain, Versioned, Locked} {
		if err := core.MakeBucket(ctx, b, minio.MakeBucketOptions{ObjectLocking: b == Locked}); err != nil {
			return nil, fmt.Errorf("create bucket %s: %w", b, err)
		}
	}
	return s, core.EnableVersioning(ctx, Versioned)
}

// Versions returns all existing versions, including delete markers.
func (d *Dataset) Versions() []*Version { return d.versions }

// testSizes returns object sizes near the thresholds at which the server changes its behavior.
// These are the 8 KiB inline limit, the 64 KiB encryption chunk size, and the sizes of stripes with
// 4 or 8 chunks per block.
func testSizes() []int {
	all := []int{0, 1, 100, 300_000, 5_000_000}
	for _, edge := range []int{8 << 10, 64 << 10, 4 * 4 * 65552, 4 * 8 * 65552, 8 * 8 * 65536} {
		all = append(all, edge-17, edge-16, edge-1, edge, edge+1)
	}
	return all
}

// testKeys returns the object keys to test. Most of them would be invalid or ambiguous as file
// names.
func testKeys() []string {
	return []string{
		"a", "a/b", "folder/", "../up", "x//y", "/root", ".", "ü/ö ä", "name with \\ and \"quotes\"", strings.Repeat("long", 256), "2026/report.pdf", "A", "new\nline",
	}
}

// Fill writes objects that cover every test size, test key and encryption type, and then makes the
// given number of random changes.
func (d *Dataset) Fill(ctx context.Context, changes int) error {
	kinds := []string{"", "SSE-C", "SSE-S3", "SSE-KMS"}
	for i, size := range testSizes() {
		if err := d.put(ctx, Plain, fmt.Sprintf("size/%d", size), kinds[i%len(kinds)], size); err != nil {
			return err
		}
	}
	for _, key := range testKeys() {
		if err := d.put(ctx, Plain, key, kinds[d.rand.IntN(len(kinds))], 10_000*d.rand.IntN(3)); err != nil {
			return err
		}
	}
	for _, kind := range kinds {
		if err := d.putMultipart(ctx, Versioned, "parts/"+kind, kind); err != nil {
			return err
		}
	}
	for range changes {
		if err := d.randomChange(ctx, kinds); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dataset) randomChange(ctx context.Context, kinds []string) error {
	bucket := []string{Plain, Versioned, Locked}[d.rand.IntN(3)]
	key := fmt.Sprintf("changes/%d", d.rand.IntN(6))
	switch d.rand.IntN(8) {
	case 0:
		return d.remove(ctx, bucket, key)
	case 1:
		return d.removeVersion(ctx, bucket, key)
	case 2:
		return d.tag(ctx, bucket, key)
	}
	return d.put(ctx, bucket, key, kinds[d.rand.IntN(len(kinds))], []int{d.rand.IntN(9000), d.rand.IntN(3_000_000)}[d.rand.IntN(2)])
}

func (d *Dataset) randomBody(size int) []byte {
	b := make([]byte, size)
	for i := 0; i < len(b); i += 8 {
		n := d.rand.Uint64()
		for j := i; j < min(len(b), i+8); j++ {
			b[j], n = byte(n), n>>8
		}
	}
	return b
}

func (d *Dataset) encryptionOption(kind string) (encrypt.ServerSide, error) {
	switch kind {
	case "SSE-C":
		return d.key, nil
	case "SSE-S3":
		return encrypt.NewSSE(), nil
	case "SSE-KMS":
		return encrypt.NewSSEKMS(MasterKey, map[string]string{"team": "red"})
	}
	return nil, nil
}

// newVersion returns a Version with random attributes, and the upload options that set those
// attributes.
func (d *Dataset) newVersion(bucket, key, kind string) (*Version, minio.PutObjectOptions, error) {
	v := &Version{Bucket: bucket, Key: key, Encryption: kind, Metadata: fmt.Sprint("blue ", d.rand.IntN(9)), Tags: fmt.Sprint("n=", d.rand.IntN(9))}
	sse, err := d.encryptionOption(kind)
	opts := minio.PutObjectOptions{ServerSideEncryption: sse, UserMetadata: map[string]string{"colour": v.Metadata}, UserTags: map[string]string{"n": v.Tags[2:]}, ContentType: "text/x-stock"}
	if bucket == Locked {
		opts.SendContentMd5 = true
		switch d.rand.IntN(4) {
		case 0:
			v.Mode = "GOVERNANCE"
		case 1:
			v.Mode = "COMPLIANCE"
		case 2:
			v.Hold, opts.LegalHold = true, minio.LegalHoldEnabled
		}
		if v.Mode != "" {
			v.Until = time.Now().Add(24 * time.Hour).UTC().Truncate(time.Second)
			opts.Mode, opts.RetainUntilDate = minio.RetentionMode(v.Mode), v.Until
		}
	}
	return v, opts, err
}

// addVersion records v as the newest version of its key.
func (d *Dataset) addVersion(v *Version, id string) {
	if v.ID = strings.ReplaceAll(id, "-", ""); id == "" {
		v.ID = "null"
		d.versions = slices.DeleteFunc(d.versions, func(o *Version) bool { return o.Bucket == v.Bucket && o.Key == v.Key })
	}
	d.versions, v.Acknowledged = append(d.versions, v), time.Now()
	d.markNewest(v.Bucket, v.Key)
}

// markNewest updates the Newest flag of all versions of a key.
func (d *Dataset) markNewest(bucket, key string) {
	var last *Version
	for _, v := range d.versions {
		if v.Bucket == bucket && v.Key == key {
			v.Newest, last = false, v
		}
	}
	if last != nil {
		last.Newest = true
	}
}

func (d *Dataset) keyVersions(bucket, key string) (versions []*Version) {
	for _, v := range d.versions {
		if v.Bucket == bucket && v.Key == key {
			versions = append(versions, v)
		}
	}
	return versions
}

func (d *Dataset) put(ctx context.Context, bucket, key, kind string, size int) error {
	v, opts, err := d.newVersion(bucket, key, kind)
	if err != nil {
		return err
	}
	body := d.randomBody(size)
	sum := sha256.Sum256(body)
	v.Size, v.SHA256 = size, hex.EncodeToString(sum[:])
	info, err := d.core.Client.PutObject(ctx, bucket, key, bytes.NewReader(body), int64(size), opts)
	if err != nil {
		return fmt.Errorf("put %s/%s: %w", bucket, key, err)
	}
	d.addVersion(v, info.VersionID)
	return nil
}

const partBytes = 5 << 20

func (d *Dataset) putMultipart(ctx context.Context, bucket, key, kind string) error {
	v, opts, err := d.newVersion(bucket, key, kind)
	if err != nil {
		return err
	}
	id, err := d.core.NewMultipartUpload(ctx, bucket, key, opts)
	if err != nil {
		return fmt.Errorf("create multipart upload for %s/%s: %w", bucket, key, err)
	}
	var parts []minio.CompletePart
	whole := sha256.New()
	for n, size := range []int{partBytes, partBytes + 12345, 5000} {
		body := d.randomBody(size)
		_, _ = whole.Write(body)
		options := minio.PutObjectPartOptions{}
		if kind == "SSE-C" {
			options.SSE = opts.ServerSideEncryption
		}
		p, err := d.core.PutObjectPart(ctx, bucket, key, id, n+1, bytes.NewReader(body), int64(size), options)
		if err != nil {
			return fmt.Errorf("upload part of %s/%s: %w", bucket, key, err)
		}
		parts, v.Size = append(parts, minio.CompletePart{PartNumber: n + 1, ETag: p.ETag}), v.Size+size
	}
	v.SHA256 = hex.EncodeToString(whole.Sum(nil))
	info, err := d.core.CompleteMultipartUpload(ctx, bucket, key, id, parts, minio.PutObjectOptions{})
	if err != nil {
		return fmt.Errorf("complete %s/%s: %w", bucket, key, err)
	}
	d.addVersion(v, info.VersionID)
	return nil
}

// remove deletes a key, which creates a delete marker in a versioned bucket.
func (d *Dataset) remove(ctx context.Context, bucket, key string) error {
	if bucket == Plain {
		d.versions = slices.DeleteFunc(d.versions, func(v *Version) bool { return v.Bucket == bucket && v.Key == key })
		return d.core.Client.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{})
	}
	for o := range d.core.Client.RemoveObjectsWithResult(ctx, bucket, singleKeyChannel(key), minio.RemoveObjectsOptions{}) {
		if o.Err != nil {
			return o.Err
		}
		d.addVersion(&Version{Bucket: bucket, Key: key, DeleteMarker: true}, o.DeleteMarkerVersionID)
	}
	return nil
}

func singleKeyChannel(key string) <-chan minio.ObjectInfo {
	c := make(chan minio.ObjectInfo, 1)
	c <- minio.ObjectInfo{Key: key}
	close(c)
	return c
}

// removeVersion deletes a random version of a key, unless that version is locked.
func (d *Dataset) removeVersion(ctx context.Context, bucket, key string) error {
	all := d.keyVersions(bucket, key)
	if len(all) == 0 || bucket == Plain {
		return nil
	}
	v := all[d.rand.IntN(len(all))]
	if v.Mode != "" || v.Hold {
		return nil
	}
	if err := d.core.Client.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{VersionID: v.ID}); err != nil {
		return fmt.Errorf("remove a version of %s/%s: %w", bucket, key, err)
	}
	d.versions = slices.DeleteFunc(d.versions, func(o *Version) bool { return o == v })
	d.markNewest(bucket, key)
	return nil
}

// tag changes the tags of the newest version.
func (d *Dataset) tag(ctx context.Context, bucket, key string) error {
	all := d.keyVersions(bucket, key)
	if len(all) == 0 || all[len(all)-1].DeleteMarker {
		return nil
	}
	v := all[len(all)-1]
	t, err := tags.NewTags(map[string]string{"n": fmt.Sprint(10 + d.rand.IntN(9))}, true)
	if err != nil {
		return err
	}
	if err := d.core.Client.PutObjectTagging(ctx, bucket, key, t, minio.PutObjectTaggingOptions{}); err != nil {
		return fmt.Errorf("tag %s/%s: %w", bucket, key, err)
	}
	v.Tags = t.String()
	return nil
}
