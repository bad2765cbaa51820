package object

import (
	"context"
	"time"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// DeleteBucket removes an empty bucket. Its record is in the system group and its objects are in all others, so:
//
//  1. The deletion takes a turn: a number from the system group, higher than all before.
//  2. Each group closes the bucket for it, unless there are objects, or a later turn has closed it. Uploads are kept.
//  3. The system group ends the bucket, if the turn is still the last one. From here there is no way back.
//  4. Each group aborts what uploads there are. Then the record goes, and the name is free.
//
// If 2 or 3 is refused, the groups open the bucket again, but for those that a later turn has closed.
//
// A deletion may die anywhere, or be repeated by a client while it still runs. Before 3, a write that finds the bucket closed for long
// takes a turn itself, so that nobody ends the bucket any more, and opens its group; another deletion does as if there had been none. After
// 3, whoever takes a turn learns that the bucket has ended: a deletion, and a creation of the same name, go on with 4.
func (e *Engine) DeleteBucket(ctx context.Context, name string) error {
	pb, err := e.askBucket(ctx, name)
	if err != nil {
		return err
	}
	if b, err := bucketOf(pb, e.cfg.Now()); err != nil {
		return err
	} else if err := sameBucket(ctx, name, b.id); err != nil {
		return err
	}
	// Look first: a bucket full of objects must not be closed to its writers even for a moment.
	page, err := e.ListVersions(ctx, ListVersionsRequest{Bucket: name, Limit: 1})
	if err != nil {
		return err
	}
	if len(page.Entries) > 0 {
		return kind.New(kind.BucketNotEmpty, "The bucket you tried to delete is not empty")
	}
	b, err := e.takeTurn(ctx, name, pb.Id)
	if err != nil {
		return err
	}
	if !ended(b) {
		if b, err = e.endBucket(ctx, b); err != nil {
			return err
		}
	}
	return e.clearAway(ctx, b)
}

// ended reports whether a bucket is past its deletion's point of no return.
func ended(b *metapb.Bucket) bool { return b.State == metapb.Bucket_DELETING }

// takeTurn has all earlier turns of a bucket come to nothing, unless the bucket has ended.
func (e *Engine) takeTurn(ctx context.Context, name string, incarnation []byte) (*metapb.Bucket, error) {
	b, err := e.mark(ctx, &metapb.MarkBucket{Name: name, Id: incarnation, State: metapb.Bucket_ACTIVE})
	if err == nil && b.Turn == 0 {
		return nil, kind.New(kind.Unavailable, "object: the leader of the system group is of an older version, which cannot delete buckets with this one")
	}
	return b, err
}

func (e *Engine) mark(ctx context.Context, m *metapb.MarkBucket) (*metapb.Bucket, error) {
	res, err := e.system(ctx, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Op: &metapb.Command_MarkBucket{MarkBucket: m}})
	if err != nil {
		return nil, err
	}
	return res.Bucket, nil
}

// endBucket does steps 2 and 3 for who has the turn.
func (e *Engine) endBucket(ctx context.Context, b *metapb.Bucket) (*metapb.Bucket, error) {
	err := e.closeBucket(ctx, b, true)
	if err == nil {
		var gone *metapb.Bucket
		gone, err = e.mark(ctx, &metapb.MarkBucket{Name: b.Name, Id: b.Id, State: metapb.Bucket_DELETING, Turn: b.Turn})
		if err == nil || !definitelyFailed(err) { // what is not known to be refused may have ended the bucket
			return gone, err
		}
	}
	// Open again even if the client has gone.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reopenTimeout)
	defer cancel()
	openErr := e.onEveryGroup(ctx, func(ctx context.Context, group uint32) error { return e.openBucket(ctx, group, b) })
	if openErr != nil {
		e.cfg.Logger.Warn("a bucket whose deletion was called off stays closed in some groups until the next write to them", "bucket", b.Name, "error", openErr)
	}
	return nil, err
}

// reopenTimeout bounds the calling off of a bucket's deletion.
const reopenTimeout = 10 * time.Second

func (e *Engine) openBucket(ctx context.Context, group uint32, b *metapb.Bucket) error {
	_, err := e.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Bucket: b.Id,
		Op: &metapb.Command_OpenBucket{OpenBucket: &metapb.OpenBucket{Turn: b.Turn}}})
	return err
}

// maxCloseRounds bounds how often a group is told to close: each time it aborts another lot of
// the bucket's unfinished uploads.
const maxCloseRounds = 1000

// closeBucket closes a bucket's incarnation in every group; BucketNotEmpty if one has objects.
func (e *Engine) closeBucket(ctx context.Context, b *metapb.Bucket, keepUploads bool) error {
	return e.onEveryGroup(ctx, func(ctx context.Context, group uint32) error {
		var err error
		for range maxCloseRounds {
			var res *metapb.Result
			res, err = e.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(), Bucket: b.Id,
				Op: &metapb.Command_CloseBucket{CloseBucket: &metapb.CloseBucket{KeepUploads: keepUploads, Turn: b.Turn}}})
			// Only a group that has answered can have more uploads. One that cannot be reached is not waited for.
			if res == nil || !kind.Is(err, kind.Unavailable) || ctx.Err() != nil {
				return err
			}
		}
		return err
	})
}

// clearAway is step 4. Several may do it at once.
func (e *Engine) clearAway(ctx context.Context, b *metapb.Bucket) error {
	defer e.ForgetBucket(b.Name)
	if err := e.closeBucket(ctx, b, false); err != nil {
		return err
	}
	_, err := e.system(ctx, &metapb.Command{NowMs: e.cfg.Now().UnixMilli(),
		Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Name: b.Name, Id: b.Id}}})
	if err != nil {
		return err
	}
	return e.tell(ctx, b.Name)
}

// settleDeletion ends one that is in the way of a new bucket of that name.
func (e *Engine) settleDeletion(ctx context.Context, name string, incarnation []byte) error {
	b, err := e.takeTurn(ctx, name, incarnation)
	switch {
	case kind.Is(err, kind.NoSuchBucket):
		return nil
	case err != nil || !ended(b):
		return err
	}
	return e.clearAway(ctx, b)
}

// reopen has a write go on that has met a closed bucket for too long: whoever closed it has died or is slow.
func (e *Engine) reopen(ctx context.Context, t target) error {
	b, err := e.takeTurn(ctx, t.name, t.bucket[:])
	switch {
	case err != nil:
		return err
	case ended(b):
		return kind.New(kind.NoSuchBucket, "The specified bucket does not exist")
	}
	return e.openBucket(ctx, t.group, b)
}
