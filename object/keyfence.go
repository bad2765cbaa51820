package object

import (
	"context"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// fenceKeyWrites makes every group reject the SSE-C envelopes that were admitted under an earlier
// revision of the bucket than b. A scan that starts after it returns therefore finds every envelope
// whose key b does not accept, provided that it lists the uploads before the versions. Without the
// fence, a paused node or a delayed proposal could commit such an envelope after the scan.
//
// fenceKeyWrites is idempotent, and commits one command per group. It returns kind.InvalidRequest
// until the cluster upgrade is finished.
func (e *Engine) fenceKeyWrites(ctx context.Context, b bucketRecord) error {
	if _, err := e.catalog.requireLevel(ctx, release.KeyFences, kind.InvalidRequest, "Writes in progress cannot be ruled out"); err != nil {
		return err
	}
	return e.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		t := target{bucket: b.id, bucketName: b.Name, group: group}
		cmd := e.newCommand(t)
		cmd.Needs, cmd.Op = uint32(release.KeyFences), &metapb.Command_FenceKeys{FenceKeys: &metapb.FenceKeys{Revision: b.Revision}}
		_, err := e.commit(ctx, t, cmd)
		return err
	})
}

// proposeAdmitted admits the SSE-C envelope of cmd, if it has one, and proposes cmd. If the key
// fence rejects the command, it repeats both steps with the bucket's current record.
func (e *Engine) proposeAdmitted(ctx context.Context, t target, cmd *metapb.Command) (*metapb.Result, error) {
	for range maxCommitAttempts {
		if err := e.admitCommand(ctx, t, cmd); err != nil {
			return nil, err
		}
		res, err := e.cfg.Metadata.Apply(ctx, t.group, cmd)
		if res.GetKeyFence() == 0 {
			return res, err
		}
		if err := e.reloadFencedBucket(ctx, t, res.KeyFence); err != nil {
			return nil, err
		}
	}
	return nil, kind.New(kind.Unavailable, "the settings of bucket %s changed repeatedly during the write; retry the request", t.bucketName)
}

// reloadFencedBucket replaces the cached record of a bucket with a record that passes the fence.
func (e *Engine) reloadFencedBucket(ctx context.Context, t target, fence uint64) error {
	e.catalog.invalidate(t.bucketName)
	b, err := e.catalog.lookupBucket(ctx, t.bucketName)
	if err == nil && b.id == t.bucket && b.Revision < fence {
		// The system group was recovered from a backup that predates the fence. A recovery skips the
		// lost log indexes, so an empty change gives the bucket a higher revision than the fence.
		_, err = e.catalog.updateBucket(ctx, t.bucketName, BucketChange{})
	}
	return err
}
