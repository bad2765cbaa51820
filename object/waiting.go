package object

import (
	"context"
	"slices"

	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// PendingEvents returns a bucket's events that have not yet been delivered to target. It returns up
// to limit events per group, oldest first.
func (e *Engine) Waiting(ctx context.Context, bucket, target string, limit int) ([]*metapb.Event, error) {
	b, err := e.lookup(ctx, bucket)
	if err != nil || e.level() < release.Outbox {
		return nil, err
	}
	groups := make([][]*metapb.Event, e.cfg.Metadata.Groups())
	err = e.onEveryGroup(ctx, func(ctx context.Context, group uint32) error {
		one := &groups[group-1]
		for from := uint64(0); len(*one) < limit; {
			q := &metapb.ReadOutbox{Bucket: b.id[:], Target: target, From: from, Limit: uint32(limit - len(*one))}
			a, err := e.cfg.Metadata.Ask(ctx, group, &metapb.Query{Op: &metapb.Query_ReadOutbox{ReadOutbox: q}})
			if err != nil {
				return err
			}
			*one = append(*one, a.Events...)
			if !a.Truncated || len(a.Events) == 0 {
				return nil
			}
			from = a.Events[len(a.Events)-1].Position + 1
		}
		return nil
	})
	return slices.Concat(groups...), err
}
