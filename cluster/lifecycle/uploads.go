package lifecycle

import (
	"context"
	"time"

	"holdfast/bucket/lifecycle"
	"holdfast/proto/metapb"
)

// scanUploads processes the bucket's incomplete uploads in this group, starting after the cursor.
func (w *walk) uploads(ctx context.Context, b *bucket) error {
	prefix, any := common(b.rules, func(r *lifecycle.Rule) bool { return r.AbortDays > 0 })
	if !any {
		return nil
	}
	key := w.at.Key
	q := &metapb.ListUploads{Prefix: prefix, KeyAfter: key, Limit: uint32(w.cfg.page)}
	for {
		a, err := w.ask(ctx, b, &metapb.Query{Op: &metapb.Query_ListUploads{ListUploads: q}})
		if err != nil {
			return err
		}
		for _, e := range a.Entries {
			if e.Key != key { // all uploads of the previous key are done
				w.at.Key, key = key, e.Key
			}
			if err := w.upload(ctx, b, e); err != nil {
				return err
			}
		}
		w.scanned(a)
		if !a.Truncated || len(a.Entries) == 0 {
			return nil
		}
		last := a.Entries[len(a.Entries)-1]
		q.KeyAfter, q.UploadAfter = last.Key, last.Upload.GetUploadId()
		if err := w.pace(ctx, len(a.Entries)); err != nil {
			return err
		}
	}
}

func (w *walk) upload(ctx context.Context, b *bucket, e *metapb.Entry) error {
	began := time.UnixMilli(e.Upload.GetInitiatedMs())
	now := w.cfg.Now()
	if !b.rules.EvaluateUpload(e.Key, began, w.cfg.Day).Reached(now) {
		return nil
	}
	_, err := w.do(ctx, b, e.Key, &metapb.Command{NowMs: now.UnixMilli(),
		Op: &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{UploadId: e.Upload.GetUploadId()}}}, &Stats{Aborted: 1})
	return err
}
