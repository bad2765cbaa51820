package rebalance

import (
	"context"
	"errors"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

// survey counts the shards to move in the given groups, and returns the number of groups that it
// surveyed. It stops early once isLongBatch returns true. It returns an error if a group does not
// respond or the cluster changes during the survey.
func (b *Rebalancer) survey(ctx context.Context, groups []uint32, key fingerprint) (n int, found *surveyCounts, err error) {
	found = newSurveyCounts()
	for b.batchRecords = 0; n < len(groups) && !b.isLongBatch(); n++ {
		g := groups[n]
		t := newSurveyCounts()
		seen, err := b.scanGroup(ctx, g, key, func(p *planner, ref fanout.Ref) error {
			t.addData(p, ref)
			return nil
		})
		switch {
		case errors.Is(err, errNotLeader): // the new leader will survey it
			delete(b.surveys, g)
		case err != nil:
			if ctx.Err() == nil && !errors.Is(err, errLayoutChanged) {
				b.cfg.Logger.Debug("cannot survey a group; retrying", "group", g, "error", err)
			}
			return n, nil, err
		default:
			found.add(t)
			b.surveys[g] = surveyResult{surveyCounts: t, key: seen, at: b.cfg.Now(), done: t.movable == 0 && t.blocked == 0}
		}
	}
	return n, found, nil
}

// isLongBatch reports whether the current batch has scanned so many records that restarting it
// would be too expensive.
func (b *Rebalancer) isLongBatch() bool { return b.batchRecords >= batchSeconds*b.cfg.recordsPerSecond }

// scanGroup calls fn for each data record of a group, passing it a planner for the current cluster
// state. It returns the fingerprint for which the scan is valid: key, or the zero value if the
// state changed during the scan.
//
// A topology change aborts the scan unless isLongBatch returns true. A drive that fills up or
// regains free space never aborts the scan, because that can happen again and again.
func (b *Rebalancer) scanGroup(ctx context.Context, group uint32, key fingerprint, fn func(*planner, fanout.Ref) error) (seen fingerprint, err error) {
	seen = key
	err = shardmove.EachPage(ctx, b.cfg.Metadata, group, shardmove.ScanData(id.Drive{}), func(page []*metapb.DataRecord) error {
		now := b.currentFingerprint()
		switch {
		case !b.leads(group):
			return errNotLeader
		case now.topology != key.topology && !b.isLongBatch():
			return errLayoutChanged
		case now != key:
			seen = fingerprint{}
		}
		b.batchRecords += len(page)
		f := b.driveSets.Current()
		p := newPlanner(f, b.acceptsShardsFunc(f))
		for _, d := range page {
			ref, err := shardmove.RefFromRecord(d)
			if err != nil {
				b.cfg.Logger.Error("a data record is corrupt", "group", group, "error", err)
				continue
			}
			if err := fn(p, ref); err != nil {
				return err
			}
		}
		return wait.Sleep(ctx, time.Duration(len(page))*time.Second/time.Duration(b.cfg.recordsPerSecond))
	})
	return seen, err
}

func (t *surveyCounts) addData(p *planner, ref fanout.Ref) {
	t.scanned++
	plan := p.plan(ref)
	size := ref.Layout.ShardLen()
	t.blocked += int64(plan.blocked)
	if p.exceedsNodeTolerance(ref) {
		t.crowded++
	}
	for _, m := range plan.moves {
		t.shards, t.bytes = t.shards+1, t.bytes+size
		t.remaining[m.from] = Remaining{Shards: t.remaining[m.from].Shards + 1, Bytes: t.remaining[m.from].Bytes + size}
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
