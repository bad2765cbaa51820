// Command miniogo is the minio-go client for the compatibility matrix in scripts/clients. Its
// argument names the step to run. All other settings come from environment variables (see c_go.py).
package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

type client struct {
	*minio.Core
	http      *http.Client
	bucket    string
	key, key2 encrypt.ServerSide // SSE-C keys, sent with every object request; nil without SSE-C
	// encryption applies to uploads, and encryption2 applies to the destination of a copy. A nil
	// value means no server-side encryption.
	encryption, encryption2 encrypt.ServerSide
}

func main() {
	if err := run(context.Background(), os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, step string) error {
	c, err := connect()
	if err != nil {
		return err
	}
	steps := map[string]func(context.Context) error{
		"bucket": c.makeBucket, "put": c.put, "get": c.get, "range": c.getRange, "head": c.head, "copy": c.copy,
		"multipart": c.multipart, "rotate": c.rotateKey, "list": c.list, "presign": c.presign,
	}
	return steps[step](ctx)
}

func connect() (*client, error) {
	pem, err := os.ReadFile(os.Getenv("HF_CA"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	core, err := minio.NewCore(strings.TrimPrefix(os.Getenv("HF_URL"), "https://"), &minio.Options{
		Creds:  credentials.NewStaticV4(os.Getenv("HF_ACCESS"), os.Getenv("HF_SECRET"), ""),
		Secure: true, Transport: transport, Region: "us-east-1", MaxRetries: 1,
	})
	if err != nil {
		return nil, err
	}
	c := &client{Core: core, http: &http.Client{Transport: transport}, bucket: os.Getenv("HF_BUCKET")}
	if c.key, err = parseSSECKey(os.Getenv("HF_KEY")); err != nil {
		return nil, err
	}
	if c.key2, err = parseSSECKey(os.Getenv("HF_KEY2")); err != nil {
		return nil, err
	}
	if c.encryption, err = selectEncryption(c.key, os.Getenv("HF_ENCRYPTION"), os.Getenv("HF_MASTER")); err != nil {
		return nil, err
	}
	c.encryption2, err = selectEncryption(c.key2, os.Getenv("HF_ENCRYPTION2"), os.Getenv("HF_MASTER2"))
	return c, err
}

// selectEncryption returns SSE-S3 or SSE-KMS if algorithm is set, and the customer key otherwise.
func selectEncryption(customerKey encrypt.ServerSide, algorithm, masterKeyID string) (encrypt.ServerSide, error) {
	switch algorithm {
	case "":
		return customerKey, nil
	case "AES256":
		return encrypt.NewSSE(), nil
	}
	return encrypt.NewSSEKMS(masterKeyID, nil)
}

func parseSSECKey(encoded string) (encrypt.ServerSide, error) {
	if encoded == "" {
		return nil, nil
	}
	raw, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, err
	}
	return encrypt.NewSSEC(raw)
}

func readPayload(name string) []byte {
	b, err := os.ReadFile(filepath.Join(os.Getenv("HF_FILES"), name))
	if err != nil {
		panic(err)
	}
	return b
}

func (c *client) read(ctx context.Context, key string, sse encrypt.ServerSide, first, last int64) ([]byte, error) {
	opts := minio.GetObjectOptions{ServerSideEncryption: sse}
	if last > 0 {
		if err := opts.SetRange(first, last); err != nil {
			return nil, err
		}
	}
	body, _, _, err := c.Core.GetObject(ctx, c.bucket, key, opts)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

// verifyObject reads an object and compares its content with want.
func (c *client) verifyObject(ctx context.Context, key string, sse encrypt.ServerSide, want []byte) error {
	got, err := c.read(ctx, key, sse, 0, 0)
	if err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	if sha256.Sum256(got) != sha256.Sum256(want) {
		return fmt.Errorf("%s: content mismatch: read %d bytes, uploaded %d", key, len(got), len(want))
	}
	return nil
}

func (c *client) makeBucket(ctx context.Context) error {
	if err := c.MakeBucket(ctx, c.bucket, minio.MakeBucketOptions{}); err != nil {
		return err
	}
	found, err := c.BucketExists(ctx, c.bucket)
	if err == nil && !found {
		err = errors.New("bucket does not exist after creation")
	}
	return err
}

func (c *client) put(ctx context.Context) error {
	for _, name := range []string{"empty", "tiny", "mid"} {
		b := readPayload(name)
		_, err := c.Client.PutObject(ctx, c.bucket, name, bytes.NewReader(b), int64(len(b)), minio.PutObjectOptions{
			ServerSideEncryption: c.encryption, UserMetadata: map[string]string{"colour": "green"}, ContentType: "text/x-test",
		})
		if err != nil {
			return fmt.Errorf("put %s: %w", name, err)
		}
	}
	return nil
}

func (c *client) get(ctx context.Context) error {
	for _, name := range []string{"empty", "tiny", "mid"} {
		if err := c.verifyObject(ctx, name, c.key, readPayload(name)); err != nil {
			return err
		}
	}
	return nil
}

func (c *client) getRange(ctx context.Context) error {
	got, err := c.read(ctx, "mid", c.key, 65000, 66199)
	if err == nil && !bytes.Equal(got, readPayload("mid")[65000:66200]) {
		err = fmt.Errorf("range: content mismatch (got %d bytes)", len(got))
	}
	return err
}

func (c *client) head(ctx context.Context) error {
	info, err := c.StatObject(ctx, c.bucket, "mid", minio.StatObjectOptions{ServerSideEncryption: c.key})
	if err != nil {
		return err
	}
	if info.Size != 300_007 || info.UserMetadata["Colour"] != "green" || info.ContentType != "text/x-test" {
		return fmt.Errorf("head: unexpected response: size %d, metadata %v, content type %s", info.Size, info.UserMetadata, info.ContentType)
	}
	algorithm, master := info.Metadata.Get("x-amz-server-side-encryption"), info.Metadata.Get("x-amz-server-side-encryption-aws-kms-key-id")
	if algorithm != os.Getenv("HF_ENCRYPTION") || !strings.HasSuffix(master, os.Getenv("HF_MASTER")) {
		return fmt.Errorf("head: unexpected encryption %q with master key %q", algorithm, master)
	}
	return nil
}

func (c *client) copyObject(ctx context.Context, src string, srcSSE encrypt.ServerSide, dst string, dstSSE encrypt.ServerSide) error {
	_, err := c.Client.CopyObject(ctx, minio.CopyDestOptions{Bucket: c.bucket, Object: dst, Encryption: dstSSE},
		minio.CopySrcOptions{Bucket: c.bucket, Object: src, Encryption: srcSSE})
	return err
}

func (c *client) copy(ctx context.Context) error {
	if err := c.copyObject(ctx, "mid", c.key, "copy", c.encryption2); err != nil {
		return err
	}
	return c.verifyObject(ctx, "copy", c.key2, readPayload("mid"))
}

func (c *client) multipart(ctx context.Context) error {
	big := readPayload("big")
	partSize := len(big) / 5
	upload, err := c.NewMultipartUpload(ctx, c.bucket, "big", minio.PutObjectOptions{ServerSideEncryption: c.encryption})
	if err != nil {
		return err
	}
	var parts []minio.CompletePart
	for _, n := range []int{3, 1, 5, 2, 4} {
		b := big[(n-1)*partSize : n*partSize]
		p, err := c.PutObjectPart(ctx, c.bucket, "big", upload, n, bytes.NewReader(b), int64(len(b)), minio.PutObjectPartOptions{SSE: c.encryption})
		if err != nil {
			return fmt.Errorf("part %d: %w", n, err)
		}
		parts = append(parts, minio.CompletePart{PartNumber: n, ETag: p.ETag})
	}
	slices.SortFunc(parts, func(a, b minio.CompletePart) int { return a.PartNumber - b.PartNumber })
	if _, err = c.CompleteMultipartUpload(ctx, c.bucket, "big", upload, parts, minio.PutObjectOptions{ServerSideEncryption: c.encryption}); err != nil {
		return err
	}
	if err = c.verifyObject(ctx, "big", c.key, big); err != nil {
		return err
	}
	return c.composeFromRanges(ctx, big)
}

// composeFromRanges tests UploadPartCopy by building an object from two ranges of an existing
// object.
func (c *client) composeFromRanges(ctx context.Context, source []byte) error {
	part := func(first, last int64) minio.CopySrcOptions {
		return minio.CopySrcOptions{Bucket: c.bucket, Object: "big", Encryption: c.key, MatchRange: true, Start: first, End: last}
	}
	_, err := c.ComposeObject(ctx, minio.CopyDestOptions{Bucket: c.bucket, Object: "copy-composed", Encryption: c.encryption2},
		part(15<<20, 25<<20-1), part(7, 10<<20))
	if err != nil {
		return fmt.Errorf("compose: %w", err)
	}
	return c.verifyObject(ctx, "copy-composed", c.key2, slices.Concat(source[15<<20:25<<20], source[7:10<<20+1]))
}

func (c *client) rotateKey(ctx context.Context) error {
	for _, name := range []string{"empty", "mid"} {
		if err := c.copyObject(ctx, name, c.key, name, c.key2); err != nil {
			return err
		}
		if err := c.verifyObject(ctx, name, c.key2, readPayload(name)); err != nil {
			return err
		}
		if _, err := c.read(ctx, name, c.key, 0, 0); minio.ToErrorResponse(err).Code != "AccessDenied" {
			return fmt.Errorf("read with the old key: got %v, want AccessDenied", err)
		}
	}
	return nil
}

func (c *client) list(ctx context.Context) error {
	bucket := os.Getenv("HF_LIST_BUCKET")
	for _, v1 := range []bool{false, true} {
		dirs, keys := 0, 0
		for o := range c.Client.ListObjects(ctx, bucket, minio.ListObjectsOptions{UseV1: v1, MaxKeys: 30}) {
			switch {
			case o.Err != nil:
				return o.Err
			case strings.HasSuffix(o.Key, "/"):
				dirs++
			default:
				keys++
			}
		}
		if dirs != 50 || keys != 50 {
			return fmt.Errorf("list objects (v1=%t): got %d prefixes and %d keys, want 50 of each", v1, dirs, keys)
		}
	}
	all := 0
	for o := range c.Client.ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true}) {
		if o.Err != nil {
			return o.Err
		}
		all++
	}
	if all != 5000 {
		return fmt.Errorf("list: %d keys, want 5000", all)
	}
	return nil
}

// presign tests presigned PUT and GET. The URL's signature covers the SSE-C headers, and the key
// itself is sent as a request header.
func (c *client) presign(ctx context.Context) error {
	headers := http.Header{}
	if c.encryption != nil {
		c.encryption.Marshal(headers)
	}
	body := readPayload("mid")
	u, err := c.PresignHeader(ctx, "PUT", c.bucket, "signed", time.Minute, nil, headers)
	if err != nil {
		return err
	}
	if _, err = c.sendPresigned("PUT", u, headers, body); err != nil {
		return err
	}
	if c.key == nil {
		headers = http.Header{}
	}
	if u, err = c.PresignHeader(ctx, "GET", c.bucket, "signed", time.Minute, nil, headers); err != nil {
		return err
	}
	got, err := c.sendPresigned("GET", u, headers, nil)
	if err == nil && !bytes.Equal(got, body) {
		err = errors.New("presigned GET: content mismatch")
	}
	return err
}

func (c *client) sendPresigned(method string, u *url.URL, headers http.Header, body []byte) ([]byte, error) {
	req, err := http.NewRequest(method, u.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header = headers.Clone()
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != 200 {
		err = fmt.Errorf("presigned %s: status %d: %s", method, resp.StatusCode, got)
	}
	return got, err
}
