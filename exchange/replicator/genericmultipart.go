package replicator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"holdfast/exchange/client"
	"holdfast/internal/wait"
	"holdfast/object"
)

const (
	// minPartSize is the minimum part size in bytes for non-Holdfast stores. Objects larger than
	// this use a multipart upload.
	minPartSize = 64 << 20
	// maxPartAttempts is the maximum number of attempts to upload a part. If they all fail, the
	// upload is abandoned and the whole object is retried later.
	maxPartAttempts = 5
	partRetryDelay  = 3 * time.Second
	// abortTimeout is the timeout for aborting a failed upload.
	abortTimeout = 10 * time.Second
)

// uploadMultipart uploads a large object in equal-sized parts and aborts the upload on failure.
func (p *Peer) uploadMultipart(ctx context.Context, destBucket string, info *object.Info, version string, header http.Header) error {
	upload, err := p.store.CreateMultipartUpload(ctx, destBucket, info.Key, header)
	if err != nil {
		return err
	}
	err = p.sendPartsAndComplete(ctx, destBucket, info, version, upload)
	if err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
		defer cancel()
		if abort := upload.Abort(ctx); abort != nil {
			p.log.Warn("cannot abort multipart upload at the target", "target", p.name, "bucket", destBucket, "error", abort)
		}
	}
	return err
}

// partSize returns a part size that splits an object into at most object.MaxParts parts.
func partSize(objectSize int64) int64 {
	return max(minPartSize, (objectSize+object.MaxParts-1)/object.MaxParts)
}

func (p *Peer) sendPartsAndComplete(ctx context.Context, destBucket string, info *object.Info, version string, upload *client.Upload) error {
	each := partSize(info.Size)
	for first := int64(0); first < info.Size; first += each {
		get := object.GetRequest{Bucket: info.Bucket, Key: info.Key, VersionID: version, Range: &object.Range{First: first, Last: min(first+each, info.Size) - 1}}
		if err := retryWhileUnavailable(ctx, func() error {
			h, err := p.uploadWithMD5(ctx, destBucket, info.Key, upload.NextPartQuery(), nil, get)
			if err == nil {
				upload.AddPart(h.Get("Etag"))
			}
			return err
		}); err != nil {
			return err
		}
	}
	err := retryWhileUnavailable(ctx, func() error {
		err := upload.Complete(ctx)
		// CompleteMultipartUpload can report an error in a 200 response. Treat it as transient.
		if refused := new(client.Error); errors.As(err, &refused) && refused.Status == http.StatusOK {
			return fmt.Errorf("%w: %w", client.ErrUnavailable, err)
		}
		return err
	})
	if client.IsCode(err, "NoSuchUpload") { // the upload may have completed even though the response was lost
		if exists, checkErr := p.destinationHasVersion(ctx, destBucket, info); exists || checkErr != nil {
			return checkErr
		}
	}
	return err
}

// retryWhileUnavailable calls fn and retries while the store is unreachable, up to maxPartAttempts
// calls in total.
func retryWhileUnavailable(ctx context.Context, fn func() error) error {
	for try := 1; ; try++ {
		err := fn()
		if !errors.Is(err, client.ErrUnavailable) || try == maxPartAttempts || wait.Sleep(ctx, partRetryDelay) != nil {
			return err
		}
	}
}
