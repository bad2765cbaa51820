package object

import (
	"context"
	"time"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// DeleteBucket removes an empty bucket. The bucket record is in the system group and the objects
// are spread over all other groups, so deletion takes four steps:
//
//  1. Acquire a turn, which is an increasing fencing token issued by the system group.
//  2. Close the bucket to writes in every group. A group rejects this if it holds objects, or if
//     the bucket was closed with a later turn. Incomplete uploads are kept.
//  3. Commit the deletion in the system group, provided the turn is still the latest. This step
//     cannot be undone.
//  4. Abort the remaining uploads in every group, then remove the record, which frees the name.
//
// If step 2 or 3 is rejected, the bucket is reopened in every group, except where it was closed
// with a later turn.
//
// A deletion can crash at any point, and a client can retry it while it is still running. Before
// step 3, a second deletion simply starts over. A write that repeatedly finds the bucket closed
// acquires a turn, which fences off the deletion, and then reopens the bucket in its own group.
// After step 3, acquiring a turn reveals that the deletion is committed, and both DeleteBucket and
// CreateBucket continue with step 4.
func (e *Engine) DeleteBucket(ctx context.Context, name string) error {
	pb, err := e.catalog.queryBucket(ctx, name)
	if err != nil {
		return err
	}
	if b, err := newBucketRecord(pb, e.cfg.Now()); err != nil {
		return err
	} else if err := checkPinnedBucket(ctx, name, b.id); err != nil {
		return err
	}
	// Check for objects first, so that a non-empty bucket is never closed to writes, even briefly.
	page, err := e.ListVersions(ctx, ListVersionsRequest{Bucket: name, Limit: 1})
	if err != nil {
		return err
	}
	if len(page.Entries) > 0 {
		return kind.New(kind.BucketNotEmpty, "The bucket you tried to delete is not empty")
	}
	b, err := e.catalog.acquireFencingToken(ctx, name, pb.Id)
	if err != nil {
		return err
	}
	if !isDeletionCommitted(b) {
		if b, err = e.catalog.commitBucketDeletion(ctx, b); err != nil {
			return err
		}
	}
	return e.catalog.finishBucketDeletion(ctx, b)
}

// isDeletionCommitted reports whether the deletion of b has been committed and can no longer be
// undone.
func isDeletionCommitted(b *metapb.Bucket) bool { return b.State == metapb.Bucket_DELETING }

// acquireFencingToken obtains a new fencing token for the deletion of a bucket, which invalidates
// all earlier ones. It has no effect if the deletion is already committed.
func (bc *bucketCatalog) acquireFencingToken(ctx context.Context, name string, bucketID []byte) (*metapb.Bucket, error) {
	b, err := bc.markBucket(ctx, &metapb.MarkBucket{Name: name, Id: bucketID, State: metapb.Bucket_ACTIVE})
	if err == nil && b.Turn == 0 {
		return nil, kind.New(kind.Unavailable, "object: cannot delete bucket until the cluster upgrade is finished")
	}
	return b, err
}

func (bc *bucketCatalog) markBucket(ctx context.Context, m *metapb.MarkBucket) (*metapb.Bucket, error) {
	res, err := bc.applySystemCommand(ctx, &metapb.Command{NowMs: bc.cfg.Now().UnixMilli(), Op: &metapb.Command_MarkBucket{MarkBucket: m}})
	if err != nil {
		return nil, err
	}
	return res.Bucket, nil
}

// commitBucketDeletion performs steps 2 and 3 of DeleteBucket, with b.Turn as the fencing token.
func (bc *bucketCatalog) commitBucketDeletion(ctx context.Context, b *metapb.Bucket) (*metapb.Bucket, error) {
	err := bc.closeBucket(ctx, b, true)
	if err == nil {
		var deleting *metapb.Bucket
		deleting, err = bc.markBucket(ctx, &metapb.MarkBucket{Name: b.Name, Id: b.Id, State: metapb.Bucket_DELETING, Turn: b.Turn})
		if err == nil || !definitelyFailed(err) { // if the outcome is unknown, the deletion may have been committed
			return deleting, err
		}
	}
	// Reopen the bucket even if the client has disconnected.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reopenTimeout)
	defer cancel()
	openErr := bc.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error { return bc.reopenBucketInGroup(ctx, group, b) })
	if openErr != nil {
		bc.cfg.Logger.Warn("cannot re-enable writes after a canceled bucket deletion; will retry on the next write", "bucket", b.Name, "error", openErr)
	}
	return nil, err
}

// reopenTimeout limits the time spent reopening a bucket after a failed deletion.
const reopenTimeout = 10 * time.Second

func (bc *bucketCatalog) reopenBucketInGroup(ctx context.Context, group uint32, b *metapb.Bucket) error {
	_, err := bc.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: bc.cfg.Now().UnixMilli(), Bucket: b.Id,
		Op: &metapb.Command_OpenBucket{OpenBucket: &metapb.OpenBucket{Turn: b.Turn}}})
	return err
}

// maxCloseRounds limits the number of CloseBucket commands sent to one group. Each command aborts
// one batch of incomplete uploads.
const maxCloseRounds = 1000

// closeBucket closes the bucket in every group. It returns kind.BucketNotEmpty if any group holds
// objects.
func (bc *bucketCatalog) closeBucket(ctx context.Context, b *metapb.Bucket, keepUploads bool) error {
	return bc.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		var err error
		for range maxCloseRounds {
			var res *metapb.Result
			res, err = bc.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: bc.cfg.Now().UnixMilli(), Bucket: b.Id,
				Op: &metapb.Command_CloseBucket{CloseBucket: &metapb.CloseBucket{KeepUploads: keepUploads, Turn: b.Turn}}})
			// Repeat the command only if the group responded that it has more uploads to abort. Do
			// not wait for an unreachable group.
			if res == nil || !kind.Is(err, kind.Unavailable) || ctx.Err() != nil {
				return err
			}
		}
		return err
	})
}

// finishBucketDeletion performs step 4 of DeleteBucket. It is safe to run concurrently for the same
// bucket.
func (bc *bucketCatalog) finishBucketDeletion(ctx context.Context, b *metapb.Bucket) error {
	defer bc.invalidate(b.Name)
	if err := bc.closeBucket(ctx, b, false); err != nil {
		return err
	}
	_, err := bc.applySystemCommand(ctx, &metapb.Command{NowMs: bc.cfg.Now().UnixMilli(),
		Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Name: b.Name, Id: b.Id}}})
	if err != nil {
		return err
	}
	return bc.broadcastBucketChange(ctx, b.Name)
}

// resolvePendingDeletion finishes or cancels a deletion that blocks the creation of a bucket with
// the same name.
func (bc *bucketCatalog) resolvePendingDeletion(ctx context.Context, name string, bucketID []byte) error {
	b, err := bc.acquireFencingToken(ctx, name, bucketID)
	switch {
	case kind.Is(err, kind.NoSuchBucket):
		return nil
	case err != nil || !isDeletionCommitted(b):
		return err
	}
	return bc.finishBucketDeletion(ctx, b)
}

// cancelStalledDeletion cancels a bucket deletion that is slow or has crashed. It invalidates the
// deletion's fencing token and reopens the bucket in t's group, so that a blocked write can
// proceed.
func (bc *bucketCatalog) cancelStalledDeletion(ctx context.Context, t target) error {
	b, err := bc.acquireFencingToken(ctx, t.bucketName, t.bucket[:])
	switch {
	case err != nil:
		return err
	case isDeletionCommitted(b):
		return kind.New(kind.NoSuchBucket, "The specified bucket does not exist")
	}
	return bc.reopenBucketInGroup(ctx, t.group, b)
}
