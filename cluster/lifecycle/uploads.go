package lifecycle

import (
	"context"
	"time"

	"holdfast/bucket/lifecycle"
	"holdfast/proto/metapb"
)

// scanUploads processes the bucket's incomplete uploads in this group, starting after the cursor.
func (g *groupScan) scanUploads(ctx context.Context, b *bucket) error {
	prefix, any := commonRulePrefix(b.rules, func(r *lifecycle.Rule) bool { return r.AbortDays > 0 })
	if !any {
		return nil
	}
	key := g.cursor.Key
	q := &metapb.ListUploads{Prefix: prefix, KeyAfter: key, Limit: uint32(g.cfg.pageSize)}
	for {
		a, err := g.queryBucket(ctx, b, &metapb.Query{Op: &metapb.Query_ListUploads{ListUploads: q}})
		if err != nil {
			return err
		}
		for _, e := range a.Entries {
			if e.Key != key { // all uploads of the previous key are done
				g.cursor.Key, key = key, e.Key
			}
			if err := g.abortIfExpired(ctx, b, e); err != nil {
				return err
			}
		}
		g.countScanned(ctx, a)
		if !a.Truncated || len(a.Entries) == 0 {
			return nil
		}
		last := a.Entries[len(a.Entries)-1]
		q.KeyAfter, q.UploadAfter = last.Key, last.Upload.GetUploadId()
		if err := g.throttle(ctx, len(a.Entries)); err != nil {
			return err
		}
	}
}

func (g *groupScan) abortIfExpired(ctx context.Context, b *bucket, e *metapb.Entry) error {
	began := time.UnixMilli(e.Upload.GetInitiatedMs())
	now := g.cfg.Now()
	if !b.rules.EvaluateUpload(e.Key, began, g.cfg.Day).IsDue(now) {
		return nil
	}
	_, err := g.applyAction(ctx, b, e.Key, &metapb.Command{NowMs: now.UnixMilli(),
		Op: &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{UploadId: e.Upload.GetUploadId()}}}, &Stats{Aborted: 1})
	return err
}
