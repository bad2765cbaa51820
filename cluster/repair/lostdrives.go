package repair

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

func compareDrives(a, b id.Drive) int { return bytes.Compare(a[:], b[:]) }

type driveGroup struct {
	drive id.Drive
	group uint32
}

// lostDriveScan tracks the search for records that reference a lost drive in one group. The state
// of the latest scan is kept so that the worker does not repeat the scan in every iteration.
//
// Only the group's leader scans. It normally scans twice per drive, and then periodically until the
// drive is retired.
type lostDriveScan struct {
	startedAt, finishedAt time.Time  // finishedAt is zero while the scan is in progress
	after                 []byte     // last data ID scanned
	writableDrives        []id.Drive // drives that accepted shards at the start
	queued                int64
	unplaceable           int64              // data IDs not queued because no drive can receive their shard
	prevUnplaceable       int64              // count from the previous scan, until this one finishes
	sample                *metapb.DataRecord // one of the unplaceable records
}

const (
	// rescanInterval is the minimum time before a scan is repeated. It applies if the last scan
	// found nothing or the repair queue is not empty yet. Frequent rescans are unnecessary, because
	// only writers that are still unaware of the loss can add references to the drive.
	rescanInterval = 10 * time.Minute
	// maxPagesPerIteration is the number of pages that a scan reads from a group in one worker
	// iteration.
	maxPagesPerIteration = 16
)

// lostDrives returns the lost drives that records may still reference.
func (r *Repairer) lostDrives() []id.Drive {
	var all []id.Drive
	f := r.driveSet()
	for i := range f.View.Drives {
		if d := &f.View.Drives[i]; d.State == metapb.Drive_GONE {
			all = append(all, d.ID)
		}
	}
	return all
}

// scanLostDrives advances the scans that queue the data of lost drives for repair. It covers the
// groups that this node leads. It returns the number of data IDs that were not queued because no
// drive can receive their shards.
func (r *Repairer) scanLostDrives(ctx context.Context) (unplaceable int64) {
	lost := r.lostDrives()
	// Drop the scans of drives that are no longer lost and of groups that this node no longer
	// leads. A node that regains leadership starts a new scan.
	maps.DeleteFunc(r.scans, func(k driveGroup, _ *lostDriveScan) bool { return !slices.Contains(lost, k.drive) || !r.leads(k.group) })
	idle := true
	for _, g := range r.ledGroups() {
		var most int64 // take the maximum instead of the sum, because one data ID may reference several lost drives
		for _, d := range lost {
			s := r.currentScan(driveGroup{d, g})
			if err := r.advanceScan(ctx, d, g, s); err != nil {
				r.cfg.Logger.Debug("cannot scan for the shards of a lost drive; will retry", "drive", d, "error", err)
			}
			idle = idle && !s.finishedAt.IsZero() && s.queued+s.unplaceable == 0
			most = max(most, s.unplaceable, s.prevUnplaceable)
		}
		unplaceable += most
	}
	r.mu.Lock()
	r.idle = idle
	r.mu.Unlock()
	return unplaceable
}

// currentScan returns the latest scan for a drive and group, or starts a new one if a rescan is
// due.
func (r *Repairer) currentScan(key driveGroup) *lostDriveScan {
	r.mu.Lock()
	q, writable := *r.queueLocked(key.group), r.writableDrives
	r.mu.Unlock()
	s, now := r.scans[key], r.cfg.Now()
	switch {
	case s == nil:
		s = &lostDriveScan{}
	case s.finishedAt.IsZero():
		return s
	// a target drive may be available now
	case s.unplaceable > 0 && (!slices.Equal(s.writableDrives, writable) || r.countUnplaceable(s.sample) == 0):
	case s.queued > 0 && q.length.count == 0: // the queued data has been repaired
	case q.busy || now.Sub(s.finishedAt) < max(rescanInterval, retryBackoffFactor*s.finishedAt.Sub(s.startedAt)):
		return s
	}
	r.scans[key] = &lostDriveScan{startedAt: now, writableDrives: writable, prevUnplaceable: s.unplaceable}
	return r.scans[key]
}

// advanceScan continues to scan the group for data that has a shard on drive d, and queues that
// data for repair.
//
// Data is not queued if no drive can receive the rebuilt shard. Reading such data would achieve
// nothing and would delay other repairs. If its other shards are damaged, the scrub and readers
// still report them.
func (r *Repairer) advanceScan(ctx context.Context, d id.Drive, group uint32, s *lostDriveScan) error {
	for n := 0; n < maxPagesPerIteration && s.finishedAt.IsZero(); n++ {
		a, err := r.cfg.Metadata.Query(ctx, group, shardmove.NewDataScan(d)(s.after))
		if err != nil {
			return err
		}
		var ids [][]byte
		after := s.after
		for _, rec := range a.Data {
			if after = rec.DataId; r.countUnplaceable(rec) > 0 {
				s.sample = rec
			} else {
				ids = append(ids, rec.DataId)
			}
		}
		if err := r.coordinator().QueueRepair(ctx, group, ids); err != nil {
			return err
		}
		if len(ids) > 0 {
			r.mu.Lock()
			r.queueLocked(group).survey.upToDate = false
			r.mu.Unlock()
		}
		s.after, s.queued, s.unplaceable = after, s.queued+int64(len(ids)), s.unplaceable+int64(len(a.Data)-len(ids))
		if len(a.LookedTo) > 0 {
			s.after = a.LookedTo
		}
		if a.Truncated {
			continue
		}
		if s.finishedAt, s.prevUnplaceable = r.cfg.Now(), 0; s.queued > 0 {
			r.cfg.Logger.Info("queued the shards of a lost drive for repair", "drive", d, "group", group, "data_ids", s.queued)
		}
	}
	return nil
}
