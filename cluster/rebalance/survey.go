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
func (r *Rebalancer) survey(ctx context.Context, groups []uint32, key shardmove.Fingerprint) (n int, found *surveyCounts, err error) {
	found = newSurveyCounts()
	for r.batchRecords = 0; n < len(groups) && !r.isLongBatch(); n++ {
		g := groups[n]
		t := newSurveyCounts()
		seen, err := r.scanGroup(ctx, g, key, func(p *planner, ref fanout.Ref) error {
			t.addData(p, ref)
			return nil
		})
		switch {
		case errors.Is(err, errNotLeader): // the new leader will survey it
			delete(r.surveys, g)
		case err != nil:
			if ctx.Err() == nil && !errors.Is(err, errLayoutChanged) {
				r.cfg.Logger.Debug("cannot scan a group for shards to move; will retry", "group", g, "error", err)
			}
			return n, nil, err
		default:
			found.add(t)
			r.surveys[g] = surveyResult{surveyCounts: t, key: seen, at: r.cfg.Now(), done: t.movable == 0 && t.blocked == 0}
		}
	}
	return n, found, nil
}

// isLongBatch reports whether the current batch has scanned so many records that restarting it
// would be too expensive.
func (r *Rebalancer) isLongBatch() bool {
	return r.batchRecords >= surveyBatchSeconds*r.cfg.recordsPerSecond
}

// scanGroup calls fn for each data record of a group, with a planner for the current cluster state.
// It returns the fingerprint for which the scan is valid. This is the key argument, or the zero
// value if the state changed during the scan.
//
// A topology change aborts the scan unless isLongBatch returns true. The scan is never aborted
// because a drive fills up or regains free space, since that can happen repeatedly.
func (r *Rebalancer) scanGroup(ctx context.Context, group uint32, key shardmove.Fingerprint, fn func(*planner, fanout.Ref) error) (validFor shardmove.Fingerprint, err error) {
	validFor = key
	err = shardmove.EachPage(ctx, r.cfg.Metadata, group, shardmove.NewDataScan(id.Drive{}), func(page []*metapb.DataRecord) error {
		now := r.currentFingerprint()
		switch {
		case !r.leads(group):
			return errNotLeader
		case now.Topology != key.Topology && !r.isLongBatch():
			return errLayoutChanged
		case now != key:
			validFor = shardmove.Fingerprint{}
		}
		r.batchRecords += len(page)
		f := r.driveSets.Current()
		p := newPlanner(f, r.acceptsShardsFunc(f))
		for _, d := range page {
			ref, err := shardmove.RefFromRecord(d)
			if err != nil {
				r.cfg.Logger.Error("a data record is corrupt", "group", group, "error", err)
				continue
			}
			if err := fn(p, ref); err != nil {
				return err
			}
		}
		return wait.Sleep(ctx, time.Duration(len(page))*time.Second/time.Duration(r.cfg.recordsPerSecond))
	})
	return validFor, err
}

func (c *surveyCounts) addData(p *planner, ref fanout.Ref) {
	c.scanned++
	plan := p.plan(ref)
	size := ref.Layout.ShardLen()
	c.blocked += int64(plan.blocked)
	if p.exceedsNodeTolerance(ref) {
		c.crowded++
	}
	for _, m := range plan.moves {
		c.shards, c.bytes = c.shards+1, c.bytes+size
		c.remaining[m.from] = Remaining{Shards: c.remaining[m.from].Shards + 1, Bytes: c.remaining[m.from].Bytes + size}
		if !m.to.IsZero() {
			c.movable++
		}
	}
	if plan.missing > 0 {
		return // shards that repair will place are not counted
	}
	for _, d := range ref.Drives {
		c.gain[d] -= size
	}
	for _, d := range plan.wanted {
		if !d.IsZero() {
			c.gain[d] += size
		}
	}
}
