package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// scrubGroup scrubs the data of one group, starting at pos, and queues any damaged data for repair.
func (r *scrubber) scrubGroup(ctx context.Context, pos *scrubPosition, reportProgress func(part float64)) error {
	group, share := pos.Group, 1.0
	if pos.Deep && r.cfg.ReadObjects != nil {
		share = 0.5
	}
	expected := r.estimateRecordsPerGroup()
	var undecided []*metapb.DataRecord
	var tasks errgroup.Group
	tasks.SetLimit(r.cfg.concurrency)
	flush := func() error {
		_ = tasks.Wait()
		return r.repairer.queueReports(ctx, group)
	}
	readShards := func(d *metapb.DataRecord) {
		intact, decided := r.scrubData(ctx, d)
		r.mu.Lock()
		defer r.mu.Unlock()
		if !intact {
			r.repairer.reported[id.Data(d.DataId)] = struct{}{}
		}
		if !decided && len(undecided) < maxInconclusive {
			undecided = append(undecided, d)
		}
	}
	scrubRecord := func(digests digestSet, d *metapb.DataRecord) error {
		if !r.confirmByDigests(digests, d) {
			tasks.Go(func() error { readShards(d); return nil })
		}
		pos.Records++
		reportProgress(share * min(1, float64(pos.Records)/expected))
		if r.cfg.Now().Sub(pos.savedAt) < checkpointInterval {
			return ctx.Err()
		}
		if err := flush(); err != nil {
			return err
		}
		pos.After = d.DataId
		r.checkpointScrub(ctx, pos)
		return ctx.Err()
	}
	err := shardmove.EachPage(ctx, r.cfg.Metadata, group, shardmove.NewDataScan(id.Drive{}).StartingAfter(pos.After), func(page []*metapb.DataRecord) error {
		digests := r.fetchDigests(ctx, pos.passes, page)
		for _, d := range page {
			if err := scrubRecord(digests, d); err != nil {
				return err
			}
		}
		return nil
	})
	if err = cmp.Or(err, flush()); err != nil || share == 1 {
		return err
	}
	sink := throttledSink(func(bytes float64) { r.throttleScrub(ctx, bytes) })
	objects, err := r.cfg.ReadObjects(ctx, group, sink, func(part float64) { reportProgress(share + (1-share)*part) })
	isOffline := func(d cluster.DriveView) bool { return !r.isLost(d.ID) && !r.reachable(d.ID) }
	if slices.ContainsFunc(r.driveSet().View.Drives, isOffline) { // the intact shards may be on the offline drive
		objects.Unread, objects.Damaged = objects.Unread+objects.Damaged, 0
	}
	r.updateStats(func(s *Stats) {
		s.Objects.Read += objects.Read
		s.Objects.Damaged += objects.Damaged
		s.Objects.Closed += objects.Closed
		s.Objects.Unread += objects.Unread
	})
	for _, d := range undecided { // Reading the objects may have identified and repaired the corrupt shards.
		if d = r.reloadRecord(ctx, d); d != nil {
			if ref, refErr := shardmove.RefFromRecord(d); refErr != nil {
				continue
			} else if found, checkErr := r.repairer.checkAllShards(ctx, ref); checkErr != nil || found.tooFewToCompare {
				continue
			}
		}
		r.updateStats(func(s *Stats) { s.Undecided-- })
	}
	return err
}

// maxInconclusive is the maximum number of inconsistent data IDs per group that are checked again at
// the end of a deep scrub.
const maxInconclusive = 10_000

// estimateRecordsPerGroup estimates the number of data records in a group from the number of shards
// on all drives. The result is at least 1.
func (r *scrubber) estimateRecordsPerGroup() float64 {
	view, shards := r.driveSet().View, int64(0)
	for i := range view.Drives {
		shards += view.Drives[i].Status.Shards
	}
	return max(1, float64(shards)/float64(max(1, view.Scheme.Shards()))/float64(r.cfg.Metadata.Groups()))
}

// reloadRecord returns the current version of a data record, or nil if the data has been deleted.
// Shards can be moved or deleted during a scrub.
func (r *scrubber) reloadRecord(ctx context.Context, rec *metapb.DataRecord) *metapb.DataRecord {
	a, err := r.cfg.Metadata.Query(ctx, groupOfRecord(rec), &metapb.Query{Op: &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: [][]byte{rec.DataId}}}})
	switch {
	case err != nil: // fall back to the known record
		return rec
	case len(a.Data) != 1 || a.Data[0].GetPlacement() == nil:
		return nil
	}
	return a.Data[0]
}

// scrubData reads and compares the shards of a data ID. The intact result is false if a shard needs
// to be rebuilt. The conclusive result is false if the shards are inconsistent and the corrupt ones
// cannot be identified.
func (r *scrubber) scrubData(ctx context.Context, rec *metapb.DataRecord) (intact, conclusive bool) {
	var (
		ref   fanout.Ref
		found checkResult
		err   error
	)
	for rec != nil {
		if ref, err = shardmove.RefFromRecord(rec); err != nil {
			r.cfg.Logger.Error("invalid data record", "data", fmt.Sprintf("%x", rec.DataId), "error", err)
			return true, true
		}
		if found, err = r.repairer.checkAllShards(ctx, ref); ctx.Err() != nil {
			return true, true
		}
		if err == nil && len(found.bad) == 0 {
			break
		}
		oldPlacement := rec.Placement
		if rec = r.reloadRecord(ctx, rec); rec != nil && proto.Equal(rec.Placement, oldPlacement) {
			break
		}
	}
	if rec == nil { // deleted in the meantime
		return true, true
	}
	// The repair decides on data that depends on an offline drive.
	readable := len(found.unreachable) > 0 && len(found.bad) <= ref.Layout.M || r.repairer.checkReadable(ctx, ref, found.bad)
	r.updateStats(func(s *Stats) {
		if !readable {
			s.Unrecoverable++
		}
		s.Verified += int64(len(ref.Drives) - len(found.unreachable) - found.notCompared)
		s.Damaged += int64(len(found.bad))
		s.Inconsistent += int64(len(found.inconsistent))
		if s.Unread += int64(len(found.unreachable) + found.notCompared); len(found.unreachable)+found.notCompared == 0 && found.tooFewToCompare && len(found.bad) <= ref.Layout.M {
			// Count the shards as unread, because they can be compared once the bad shards are
			// rebuilt. Lost data is not counted, because its shards can never be compared.
			s.Unread += int64(len(ref.Drives))
		}
		if err != nil {
			s.Undecided++
		}
	})
	if err != nil {
		r.reportInconsistent(ref.Data, err)
	}
	r.throttleScrub(ctx, float64(ref.Layout.ShardLen())*float64(len(ref.Drives)*r.cfg.concurrency))
	// Shards without a drive are left to the scan of package rebalance, except that it does not watch
	// retired drives.
	intact = len(without(found.bad, r.repairer.shardsWithoutDrive(ref))) == 0 && !slices.ContainsFunc(ref.Drives, r.isRetired)
	return intact && readable, err == nil
}

// reportInconsistent logs an error for data whose shards are inconsistent, and marks the data as
// suspect so that readers check it.
func (r *shared) reportInconsistent(data id.Data, err error) {
	r.cfg.MarkSuspect(data)
	r.cfg.Logger.Error("cannot identify the corrupt shards: too few shards remain; run \"holdfast admin scrub start --deep\" or read the object with its encryption key",
		"data", data, "error", err)
}
