package storetest

import (
	"bytes"
	"crypto/md5" //nolint:gosec // SSE-C requires the MD5 of the key
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/identity/sigv4"
	"holdfast/object"
	"holdfast/seal"
)

// CustomerKey is an SSE-C key that consists of one repeated byte.
type CustomerKey byte

func (k CustomerKey) bytes() []byte { return bytes.Repeat([]byte{byte(k)}, seal.KeySize) }

// SSE returns the key for use with minio-go.
func (k CustomerKey) SSE() encrypt.ServerSide {
	sse, _ := encrypt.NewSSEC(k.bytes()) // the length is correct
	return sse
}

// Parsed returns the key for use with the engine.
func (k CustomerKey) Parsed(t *testing.T) *seal.CustomerKey {
	t.Helper()
	sum := md5.Sum(k.bytes()) //nolint:gosec // see the import
	key, err := seal.ParseCustomerKey(seal.Algorithm, base64.StdEncoding.EncodeToString(k.bytes()), base64.StdEncoding.EncodeToString(sum[:]))
	must(t, err)
	return key
}

// PutSSECObjects stores one SSE-C object of each kind in bucket, and returns their keys.
func PutSSECObjects(t *testing.T, c *minio.Client, bucket string, key CustomerKey) []string {
	t.Helper()
	ctx, core, sse := t.Context(), minio.Core{Client: c}, key.SSE()
	for name, size := range map[string]int{"empty": 0, "inline": 100, "shards": 200_000} {
		_, err := c.PutObject(ctx, bucket, name, strings.NewReader(strings.Repeat("abcdefg", size)[:size]), int64(size), minio.PutObjectOptions{
			ServerSideEncryption: sse, ContentType: "text/" + name, UserMetadata: map[string]string{"Kind": name}, UserTags: map[string]string{"kind": name}})
		must(t, err)
	}
	_, err := c.CopyObject(ctx, minio.CopyDestOptions{Bucket: bucket, Object: "copied", Encryption: sse}, minio.CopySrcOptions{Bucket: bucket, Object: "shards", Encryption: encrypt.SSECopy(sse)})
	must(t, err)
	upload, err := core.NewMultipartUpload(ctx, bucket, "multipart", minio.PutObjectOptions{ServerSideEncryption: sse})
	must(t, err)
	var parts []minio.CompletePart
	for i, size := range []int{object.MinPartSize, object.MinPartSize + 1, 0} {
		number := 2 + 3*i // part numbers can have gaps
		p, err := core.PutObjectPart(ctx, bucket, "multipart", upload, number, bytes.NewReader(bytes.Repeat([]byte{byte(number)}, size)), int64(size), minio.PutObjectPartOptions{SSE: sse})
		must(t, err)
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: p.ETag})
	}
	_, err = core.CompleteMultipartUpload(ctx, bucket, "multipart", upload, parts, minio.PutObjectOptions{ServerSideEncryption: sse})
	must(t, err)
	return []string{"empty", "inline", "shards", "copied", "multipart"}
}

// DescribeSSECObject reads the current version of the named object with the given SSE-C key, and
// returns a summary of the responses. For the multipart object, it also reads one part and one
// range. The summary omits the version ID and the modification time.
func DescribeSSECObject(t *testing.T, c *minio.Client, bucket, name string, key CustomerKey) (string, error) {
	t.Helper()
	var text string
	whole := minio.GetObjectOptions{ServerSideEncryption: key.SSE(), Checksum: true}
	reads := []minio.GetObjectOptions{whole}
	if name == "multipart" {
		part, span := whole, whole
		part.PartNumber = 5
		must(t, span.SetRange(object.MinPartSize-10, object.MinPartSize+10))
		reads = append(reads, part, span)
	}
	for _, o := range reads {
		body, info, h, err := minio.Core{Client: c}.GetObject(t.Context(), bucket, name, o)
		if err != nil {
			return "", err
		}
		data, err := io.ReadAll(body)
		if err := errors.Join(err, body.Close()); err != nil {
			return "", err
		}
		text += fmt.Sprintln(len(data), crc32.ChecksumIEEE(data), info.ETag, info.ContentType, info.UserMetadata, info.UserTagCount,
			info.ChecksumCRC32C, info.ChecksumCRC64NVME, h.Get("X-Amz-Mp-Parts-Count"))
	}
	return text, nil
}

// RequireSameSSECObjects checks that the named objects can be read with key from both stores, and
// that the results are equal.
func RequireSameSSECObjects(t *testing.T, a, b *minio.Client, bucket string, key CustomerKey, names ...string) {
	t.Helper()
	for _, name := range names {
		want, err := DescribeSSECObject(t, a, bucket, name, key)
		must(t, err)
		if got, err := DescribeSSECObject(t, b, bucket, name, key); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
}

// RotateCustomerKey changes the SSE-C key of the current version in place, as a client would.
func (s *Store) RotateCustomerKey(t *testing.T, bucket, name string, from, to CustomerKey) {
	t.Helper()
	req := s.newRotationRequest(t, bucket, name, from, to)
	res, err := s.HTTP.Client().Do(req)
	must(t, err)
	defer res.Body.Close()
	if text, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		t.Fatalf("rotating %s: %s", name, text)
	}
}

func (s *Store) newRotationRequest(t *testing.T, bucket, name string, from, to CustomerKey) *http.Request {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.HTTP.URL+"/"+bucket+"/"+name+"?encryption", nil)
	must(t, err)
	encrypt.SSECopy(from.SSE()).Marshal(req.Header)
	to.SSE().Marshal(req.Header)
	sigv4.Sign(req, sigv4.Credentials{AccessKey: User, SecretKey: Key}, "us-east-1", "s3", time.Now(), "UNSIGNED-PAYLOAD")
	return req
}
