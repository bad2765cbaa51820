package rebalance

import (
	"context"
	"errors"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/erasure/fanout"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// survey counts the shards to move in the given groups. It stops early if the batch becomes long,
// and returns the number of groups surveyed. It returns an error if a group does not respond or the
// cluster changes during the survey.
func (b *Rebalancer) survey(ctx context.Context, groups []uint32, key situation) (n int, found *tally, err error) {
	found = newTally()
	for b.looked = 0; n < len(groups) && !b.long(); n++ {
		g := groups[n]
		t := newTally()
		seen, err := b.walk(ctx, g, key, func(p *planner, ref fanout.Ref) error {
			t.count(p, ref)
			return nil
		})
		switch {
		case errors.Is(err, errNotLed): // the new leader will survey it
			delete(b.known, g)
		case err != nil:
			if ctx.Err() == nil && !errors.Is(err, errChanged) {
				b.cfg.Logger.Debug("cannot survey a group; retrying", "group", g, "error", err)
			}
			return n, nil, err
		default:
			found.add(t)
			b.known[g] = surveyed{tally: t, key: seen, at: b.cfg.Now(), settled: t.movable == 0 && t.held == 0}
		}
	}
	return n, found, nil
}

// isLongBatch reports whether the current batch has run too long to be worth restarting.
func (b *Rebalancer) long() bool { return b.looked >= batchSeconds*b.cfg.recordsPerSecond }

// scanGroup calls fn for each data record of a group, with a planner for the current cluster state.
// It returns key, or the zero fingerprint if the state changed during the scan.
//
// A topology change aborts the scan unless the batch is long. Drives filling up or regaining free
// space never abort it, because that can recur indefinitely.
func (b *Rebalancer) walk(ctx context.Context, group uint32, key situation, fn func(*planner, fanout.Ref) error) (seen situation, err error) {
	seen = key
	err = upkeep.EachPage(ctx, b.cfg.Metadata, group, upkeep.ScanData(id.Drive{}), func(page []*metapb.DataRecord) error {
		now := b.keyNow()
		switch {
		case !b.leads(group):
			return errNotLed
		case now.aim != key.aim && !b.long():
			return errChanged
		case now != key:
			seen = situation{}
		}
		b.looked += len(page)
		f := b.eye.Fleet()
		p := newPlanner(f, b.takes(f))
		for _, d := range page {
			ref, err := upkeep.RefOf(d)
			if err != nil {
				b.cfg.Logger.Error("a data record is corrupt", "group", group, "error", err)
				continue
			}
			if err := fn(p, ref); err != nil {
				return err
			}
		}
		return beat.Pause(ctx, time.Duration(len(page))*time.Second/time.Duration(b.cfg.recordsPerSecond))
	})
	return seen, err
}

func (t *tally) count(p *planner, ref fanout.Ref) {
	t.scanned++
	plan := p.plan(ref)
	size := ref.Layout.ShardLen()
	t.held += int64(plan.held)
	if p.crowded(ref) {
		t.crowded++
	}
	for _, m := range plan.moves {
		t.shards, t.bytes = t.shards+1, t.bytes+size
		t.left[m.from] = Left{Shards: t.left[m.from].Shards + 1, Bytes: t.left[m.from].Bytes + size}
		if !m.to.IsZero() {
			t.movable++
		}
	}
	if plan.missing > 0 {
		return // shards that repair will place are not counted
	}
	for _, d := range ref.Drives {
		t.gain[d] -= size
	}
	for _, d := range plan.wanted {
		if !d.IsZero() {
			t.gain[d] += size
		}
	}
}
