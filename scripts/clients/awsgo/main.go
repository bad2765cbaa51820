// Command awsgo is the aws-sdk-go-v2 client for the compatibility matrix in scripts/clients. Its
// argument names the step to run. All other settings come from environment variables (see c_go.py).
package main

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
)

// ssecKey holds an SSE-C key in the form that the SDK expects. All fields are nil if SSE-C is not
// used.
type ssecKey struct{ algorithm, key, md5 *string }

// managedEncryption holds SSE-S3 or SSE-KMS settings. The zero value requests neither.
type managedEncryption struct {
	algorithm types.ServerSideEncryption
	master    *string
}

type client struct {
	*s3.Client
	http      *http.Client
	bucket    *string
	key, key2 ssecKey
	// The encryption field applies to uploads, and encryption2 applies to copies.
	encryption, encryption2 managedEncryption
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
	if os.Getenv("HF_TRANSFER") != "" {
		steps = transferSteps(c)
	}
	do, known := steps[step]
	if !known {
		return fmt.Errorf("unknown step %q", step)
	}
	return do(ctx)
}

func connect() (*client, error) {
	pem, err := os.ReadFile(os.Getenv("HF_CA"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	c := &client{bucket: aws.String(os.Getenv("HF_BUCKET"))}
	c.http = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	c.Client = s3.New(s3.Options{
		BaseEndpoint: aws.String(os.Getenv("HF_URL")), UsePathStyle: true, Region: "us-east-1", HTTPClient: c.http, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(os.Getenv("HF_ACCESS"), os.Getenv("HF_SECRET"), ""),
	})
	if c.key, err = parseSSECKey(os.Getenv("HF_KEY")); err != nil {
		return nil, err
	}
	c.encryption, c.encryption2 = encryptionFromEnv("HF_ENCRYPTION", "HF_MASTER"), encryptionFromEnv("HF_ENCRYPTION2", "HF_MASTER2")
	c.key2, err = parseSSECKey(os.Getenv("HF_KEY2"))
	return c, err
}

func parseSSECKey(text string) (ssecKey, error) {
	if text == "" {
		return ssecKey{}, nil
	}
	raw, err := base64.StdEncoding.DecodeString(text)
	sum := md5.Sum(raw)
	return ssecKey{aws.String("AES256"), &text, aws.String(base64.StdEncoding.EncodeToString(sum[:]))}, err
}

func encryptionFromEnv(algorithmVar, masterKeyVar string) managedEncryption {
	m := managedEncryption{algorithm: types.ServerSideEncryption(os.Getenv(algorithmVar))}
	if name := os.Getenv(masterKeyVar); name != "" {
		m.master = &name
	}
	return m
}

func readPayload(name string) []byte {
	b, err := os.ReadFile(filepath.Join(os.Getenv("HF_FILES"), name))
	if err != nil {
		panic(err)
	}
	return b
}

func (c *client) read(ctx context.Context, key string, ssec ssecKey, byteRange *string) ([]byte, error) {
	r, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: c.bucket, Key: &key, Range: byteRange,
		SSECustomerAlgorithm: ssec.algorithm, SSECustomerKey: ssec.key, SSECustomerKeyMD5: ssec.md5})
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	return io.ReadAll(r.Body)
}

func (c *client) verifyObject(ctx context.Context, key string, ssec ssecKey, want []byte) error {
	got, err := c.read(ctx, key, ssec, nil)
	if err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	if !bytes.Equal(got, want) {
		return fmt.Errorf("%s: content mismatch: read %d bytes, uploaded %d", key, len(got), len(want))
	}
	return nil
}

func (c *client) makeBucket(ctx context.Context) error {
	if _, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: c.bucket}); err != nil {
		return err
	}
	_, err := c.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: c.bucket})
	return err
}

// put uploads each object with a different checksum algorithm, to check that the server supports
// all of them.
func (c *client) put(ctx context.Context) error {
	for name, sum := range map[string]types.ChecksumAlgorithm{
		"empty": types.ChecksumAlgorithmSha256, "tiny": types.ChecksumAlgorithmCrc32c, "mid": types.ChecksumAlgorithmCrc64nvme,
		"sha1": types.ChecksumAlgorithmSha1, "crc32": types.ChecksumAlgorithmCrc32,
	} {
		body := "tiny"
		if name == "empty" || name == "mid" {
			body = name
		}
		_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: c.bucket, Key: &name, Body: bytes.NewReader(readPayload(body)), ChecksumAlgorithm: sum,
			Metadata: map[string]string{"colour": "green"}, ContentType: aws.String("text/x-test"),
			ServerSideEncryption: c.encryption.algorithm, SSEKMSKeyId: c.encryption.master,
			SSECustomerAlgorithm: c.key.algorithm, SSECustomerKey: c.key.key, SSECustomerKeyMD5: c.key.md5})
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
	got, err := c.read(ctx, "mid", c.key, aws.String("bytes=65000-66199"))
	if err == nil && !bytes.Equal(got, readPayload("mid")[65000:66200]) {
		err = fmt.Errorf("range: content mismatch (got %d bytes)", len(got))
	}
	return err
}

func (c *client) head(ctx context.Context) error {
	h, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: c.bucket, Key: aws.String("mid"), ChecksumMode: types.ChecksumModeEnabled,
		SSECustomerAlgorithm: c.key.algorithm, SSECustomerKey: c.key.key, SSECustomerKeyMD5: c.key.md5})
	if err != nil {
		return err
	}
	if *h.ContentLength != 300_007 || h.Metadata["colour"] != "green" || h.ChecksumCRC64NVME == nil {
		return fmt.Errorf("head: unexpected response: length %d, metadata %v, CRC64NVME %v", *h.ContentLength, h.Metadata, h.ChecksumCRC64NVME)
	}
	if h.ServerSideEncryption != c.encryption.algorithm || !strings.HasSuffix(aws.ToString(h.SSEKMSKeyId), aws.ToString(c.encryption.master)) {
		return fmt.Errorf("head: unexpected encryption %q with master key %q", h.ServerSideEncryption, aws.ToString(h.SSEKMSKeyId))
	}
	return nil
}

func (c *client) copyTo(ctx context.Context, srcKey string, srcSSEC ssecKey, dstKey string, dstSSEC ssecKey, encryption managedEncryption) error {
	_, err := c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: c.bucket, Key: &dstKey, CopySource: aws.String(*c.bucket + "/" + srcKey),
		ServerSideEncryption: encryption.algorithm, SSEKMSKeyId: encryption.master,
		CopySourceSSECustomerAlgorithm: srcSSEC.algorithm, CopySourceSSECustomerKey: srcSSEC.key, CopySourceSSECustomerKeyMD5: srcSSEC.md5,
		SSECustomerAlgorithm: dstSSEC.algorithm, SSECustomerKey: dstSSEC.key, SSECustomerKeyMD5: dstSSEC.md5})
	return err
}

func (c *client) copy(ctx context.Context) error {
	if err := c.copyTo(ctx, "mid", c.key, "copy", c.key2, c.encryption2); err != nil {
		return err
	}
	return c.verifyObject(ctx, "copy", c.key2, readPayload("mid"))
}

func (c *client) multipart(ctx context.Context) error {
	big, key := readPayload("big"), aws.String("big")
	partSize := len(big) / 5
	up, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: c.bucket, Key: key,
		ServerSideEncryption: c.encryption.algorithm, SSEKMSKeyId: c.encryption.master,
		SSECustomerAlgorithm: c.key.algorithm, SSECustomerKey: c.key.key, SSECustomerKeyMD5: c.key.md5})
	if err != nil {
		return err
	}
	var parts []types.CompletedPart
	for _, n := range []int32{3, 1, 5, 2, 4} {
		p, err := c.UploadPart(ctx, &s3.UploadPartInput{Bucket: c.bucket, Key: key, UploadId: up.UploadId, PartNumber: &n,
			Body:                 bytes.NewReader(big[(int(n)-1)*partSize : int(n)*partSize]),
			SSECustomerAlgorithm: c.key.algorithm, SSECustomerKey: c.key.key, SSECustomerKeyMD5: c.key.md5})
		if err != nil {
			return fmt.Errorf("part %d: %w", n, err)
		}
		parts = append(parts, types.CompletedPart{PartNumber: &n, ETag: p.ETag, ChecksumCRC32: p.ChecksumCRC32})
	}
	slices.SortFunc(parts, func(a, b types.CompletedPart) int { return int(*a.PartNumber - *b.PartNumber) })
	_, err = c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{Bucket: c.bucket, Key: key, UploadId: up.UploadId,
		MultipartUpload:      &types.CompletedMultipartUpload{Parts: parts},
		SSECustomerAlgorithm: c.key.algorithm, SSECustomerKey: c.key.key, SSECustomerKeyMD5: c.key.md5})
	if err != nil {
		return err
	}
	return c.verifyObject(ctx, "big", c.key, big)
}

func (c *client) rotateKey(ctx context.Context) error {
	for _, name := range []string{"empty", "mid"} {
		if err := c.copyTo(ctx, name, c.key, name, c.key2, managedEncryption{}); err != nil {
			return err
		}
		if err := c.verifyObject(ctx, name, c.key2, readPayload(name)); err != nil {
			return err
		}
		var refused smithy.APIError
		if _, err := c.read(ctx, name, c.key, nil); !errors.As(err, &refused) || refused.ErrorCode() != "AccessDenied" {
			return fmt.Errorf("read with the old key: got %v, want AccessDenied", err)
		}
	}
	return nil
}

func (c *client) list(ctx context.Context) error {
	bucket := aws.String(os.Getenv("HF_LIST_BUCKET"))
	count := func(delimiter *string, pageSize int32) (dirs, keys int, err error) {
		pages := s3.NewListObjectsV2Paginator(c, &s3.ListObjectsV2Input{Bucket: bucket, Delimiter: delimiter, MaxKeys: &pageSize})
		for pages.HasMorePages() {
			page, err := pages.NextPage(ctx)
			if err != nil {
				return 0, 0, err
			}
			dirs, keys = dirs+len(page.CommonPrefixes), keys+len(page.Contents)
		}
		return dirs, keys, nil
	}
	if dirs, keys, err := count(aws.String("/"), 30); err != nil || dirs != 50 || keys != 50 {
		return errors.Join(fmt.Errorf("list with delimiter returned %d prefixes and %d keys", dirs, keys), err)
	}
	if dirs, keys, err := count(nil, 1000); err != nil || dirs != 0 || keys != 5000 {
		return errors.Join(fmt.Errorf("list returned %d prefixes and %d keys", dirs, keys), err)
	}
	return nil
}

func (c *client) presign(ctx context.Context) error {
	signer, body := s3.NewPresignClient(c.Client, s3.WithPresignExpires(time.Minute)), readPayload("mid")
	put, err := signer.PresignPutObject(ctx, &s3.PutObjectInput{Bucket: c.bucket, Key: aws.String("signed"),
		ServerSideEncryption: c.encryption.algorithm, SSEKMSKeyId: c.encryption.master,
		SSECustomerAlgorithm: c.key.algorithm, SSECustomerKey: c.key.key, SSECustomerKeyMD5: c.key.md5})
	if err != nil {
		return err
	}
	if _, err = c.sendPresigned(put, body); err != nil {
		return err
	}
	get, err := signer.PresignGetObject(ctx, &s3.GetObjectInput{Bucket: c.bucket, Key: aws.String("signed"),
		SSECustomerAlgorithm: c.key.algorithm, SSECustomerKey: c.key.key, SSECustomerKeyMD5: c.key.md5})
	if err != nil {
		return err
	}
	got, err := c.sendPresigned(get, nil)
	if err == nil && !bytes.Equal(got, body) {
		err = errors.New("presigned GET: content mismatch")
	}
	return err
}

// sendPresigned sends a presigned request with its signed headers and returns the response body.
func (c *client) sendPresigned(signed *v4.PresignedHTTPRequest, body []byte) ([]byte, error) {
	req, err := http.NewRequest(signed.Method, signed.URL, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header = signed.SignedHeader.Clone()
	req.Header.Del("Content-Length")
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != 200 {
		err = fmt.Errorf("presigned %s: status %d: %s", signed.Method, resp.StatusCode, got)
	}
	return got, err
}
