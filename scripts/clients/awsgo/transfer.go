package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	tm "github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	tmtypes "github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager/types"
)

// transferClient implements the test steps with the SDK's transfer manager. The manager transfers
// parts and ranges concurrently, with checksums, and can download whole directories. The steps for
// copies and presigned URLs are omitted, because the manager adds nothing to those operations.
type transferClient struct {
	*client
	manager *tm.Client
}

func transferSteps(c *client) map[string]func(context.Context) error {
	t := &transferClient{client: c, manager: tm.New(c.Client, func(o *tm.Options) {
		o.PartSizeBytes, o.MultipartUploadThreshold, o.Concurrency = 10<<20, 16<<20, 4
	})}
	return map[string]func(context.Context) error{
		"bucket": c.makeBucket, "put": t.put, "get": t.get, "range": t.getRange, "head": t.head, "multipart": t.multipart, "list": t.list,
	}
}

// unseekableReader hides a reader's Seek method, so that it behaves like a pipe.
type unseekableReader struct{ io.Reader }

func (t *transferClient) upload(ctx context.Context, key string, body io.Reader) (*tm.UploadObjectOutput, error) {
	out, err := t.manager.UploadObject(ctx, &tm.UploadObjectInput{Bucket: t.bucket, Key: &key, Body: body,
		Metadata: map[string]string{"colour": "green"}, ContentType: aws.String("text/x-test"),
		ServerSideEncryption: tmtypes.ServerSideEncryption(t.encryption.algorithm), SSEKMSKeyID: t.encryption.master,
		SSECustomerAlgorithm: t.key.algorithm, SSECustomerKey: t.key.key, SSECustomerKeyMD5: t.key.md5})
	if err != nil {
		return nil, fmt.Errorf("upload %s: %w", key, err)
	}
	return out, nil
}

// download reads an object into memory. Depending on mode, it requests either part numbers or byte
// ranges.
func (t *transferClient) download(ctx context.Context, key string, mode tmtypes.GetObjectType, byteRange *string) ([]byte, error) {
	// Preallocate the buffer to avoid a reallocation for every block.
	into := tmtypes.NewWriteAtBuffer(make([]byte, 0, 100<<20))
	_, err := t.manager.DownloadObject(ctx, &tm.DownloadObjectInput{Bucket: t.bucket, Key: &key, WriterAt: into, Range: byteRange,
		SSECustomerAlgorithm: t.key.algorithm, SSECustomerKey: t.key.key, SSECustomerKeyMD5: t.key.md5,
	}, func(o *tm.Options) { o.GetObjectType = mode })
	if err != nil {
		return nil, fmt.Errorf("download %s by %s: %w", key, mode, err)
	}
	return into.Bytes(), nil
}

// verifyDownloads downloads an object by parts and by ranges, and compares both results with want.
func (t *transferClient) verifyDownloads(ctx context.Context, key string, want []byte) error {
	for _, how := range []tmtypes.GetObjectType{tmtypes.GetObjectParts, tmtypes.GetObjectRanges} {
		got, err := t.download(ctx, key, how, nil)
		if err == nil && !bytes.Equal(got, want) {
			err = fmt.Errorf("download %s (mode %s): content mismatch: read %d bytes, uploaded %d", key, how, len(got), len(want))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *transferClient) put(ctx context.Context) error {
	for _, name := range []string{"empty", "tiny", "mid"} {
		if _, err := t.upload(ctx, name, unseekableReader{bytes.NewReader(readPayload(name))}); err != nil {
			return err
		}
	}
	return nil
}

func (t *transferClient) get(ctx context.Context) error {
	for _, name := range []string{"empty", "tiny", "mid"} {
		if err := t.verifyDownloads(ctx, name, readPayload(name)); err != nil {
			return err
		}
	}
	return nil
}

func (t *transferClient) getRange(ctx context.Context) error {
	got, err := t.download(ctx, "mid", tmtypes.GetObjectRanges, aws.String("bytes=65000-66199"))
	if err == nil && !bytes.Equal(got, readPayload("mid")[65000:66200]) {
		err = fmt.Errorf("range: content mismatch (got %d bytes)", len(got))
	}
	return err
}

// head checks the metadata that the manager fetches with HeadObject before it reads the body.
func (t *transferClient) head(ctx context.Context) error {
	r, err := t.manager.GetObject(ctx, &tm.GetObjectInput{Bucket: t.bucket, Key: aws.String("mid"),
		SSECustomerAlgorithm: t.key.algorithm, SSECustomerKey: t.key.key, SSECustomerKeyMD5: t.key.md5})
	if err != nil {
		return err
	}
	if aws.ToInt64(r.ContentLength) != 300_007 || r.Metadata["colour"] != "green" {
		return fmt.Errorf("head: unexpected response: length %d, metadata %v", aws.ToInt64(r.ContentLength), r.Metadata)
	}
	return nil
}

// multipart uploads an unseekable stream and reads it back in three ways: by part number, by byte
// range and sequentially. It then reads a range that spans several parts.
func (t *transferClient) multipart(ctx context.Context) error {
	big := readPayload("big")
	out, err := t.upload(ctx, "big", unseekableReader{bytes.NewReader(big)})
	if err != nil {
		return err
	}
	if want := (len(big) + 10<<20 - 1) / (10 << 20); len(out.CompletedParts) != want {
		return fmt.Errorf("uploaded %d parts, want %d", len(out.CompletedParts), want)
	}
	if err := t.verifyDownloads(ctx, "big", big); err != nil {
		return err
	}
	r, err := t.manager.GetObject(ctx, &tm.GetObjectInput{Bucket: t.bucket, Key: aws.String("big"),
		SSECustomerAlgorithm: t.key.algorithm, SSECustomerKey: t.key.key, SSECustomerKeyMD5: t.key.md5})
	if err != nil {
		return fmt.Errorf("getting object \"big\": %w", err)
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, r.Body); err != nil {
		return fmt.Errorf("reading object \"big\": %w", err)
	}
	if want := sha256.Sum256(big); !bytes.Equal(sum.Sum(nil), want[:]) {
		return errors.New("streaming read of object \"big\": content mismatch")
	}
	got, err := t.download(ctx, "big", tmtypes.GetObjectRanges, aws.String("bytes=5000000-24999999"))
	if err == nil && !bytes.Equal(got, big[5_000_000:25_000_000]) {
		err = errors.New("range across several parts: content mismatch")
	}
	return err
}

// ssecRequestUpdater adds the SSE-C key to each request of a directory download.
type ssecRequestUpdater struct{ ssecKey }

func (u ssecRequestUpdater) UpdateRequest(in *tm.GetObjectInput) {
	in.SSECustomerAlgorithm, in.SSECustomerKey, in.SSECustomerKeyMD5 = u.algorithm, u.key, u.md5
}

// list downloads one directory from the bucket used for listing tests. This exercises listing,
// because the manager must list a directory to download it.
func (t *transferClient) list(ctx context.Context) error {
	into, err := os.MkdirTemp(os.Getenv("HF_SCRATCH"), "dir-")
	if err != nil {
		return err
	}
	out, err := t.manager.DownloadDirectory(ctx, &tm.DownloadDirectoryInput{Bucket: aws.String(os.Getenv("HF_LIST_BUCKET")),
		KeyPrefix: aws.String("dir-07/"), Destination: &into, Callback: ssecRequestUpdater{t.key}})
	if err != nil {
		return err
	}
	found := map[string]bool{}
	err = filepath.WalkDir(into, func(path string, entry os.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			found[filepath.Base(path)] = true
		}
		return err
	})
	if err == nil && (out.ObjectsDownloaded != 99 || len(found) != 99) {
		err = fmt.Errorf("downloaded %d objects, want 99; found files %v", out.ObjectsDownloaded, slices.Sorted(maps.Keys(found)))
	}
	return err
}
