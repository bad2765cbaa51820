package object

import (
	"context"
	"slices"

	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// PendingEvents returns the events of a bucket that have not yet been delivered to target. It
// returns up to limit events per group, oldest first.
func (e *Engine) PendingEvents(ctx context.Context, bucket, target string, limit int) ([]*metapb.Event, error) {
	b, err := e.lookupBucket(ctx, bucket)
	if err != nil || e.protocolLevel() < release.Outbox {
		return nil, err
	}
	groups := make([][]*metapb.Event, e.cfg.Metadata.Groups())
	err = e.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		events := &groups[group-1]
		for from := uint64(0); len(*events) < limit; {
			q := &metapb.ReadOutbox{Bucket: b.id[:], Target: target, From: from, Limit: uint32(limit - len(*events))}
			a, err := e.cfg.Metadata.Query(ctx, group, &metapb.Query{Op: &metapb.Query_ReadOutbox{ReadOutbox: q}})
			if err != nil {
				return err
			}
			*events = append(*events, a.Events...)
			if !a.Truncated || len(a.Events) == 0 {
				return nil
			}
			from = a.Events[len(a.Events)-1].Position + 1
		}
		return nil
	})
	return slices.Concat(groups...), err
}
