package repair

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

func compareDrives(a, b id.Drive) int { return bytes.Compare(a[:], b[:]) }

type driveGroup struct {
	drive id.Drive
	group uint32
}

// scan is the last walk of a group's records for those that name a lost drive. It is remembered so that they are not walked at
// each look: only the leader of a group walks them, twice a drive as a rule, and now and then until it is retired.
type scan struct {
	began, ended time.Time  // ended is zero while it is under way
	after        []byte     // how far it has come
	takers       []id.Drive // that took shards when it began
	queued       int64
	stuck        int64              // data IDs that were not queued, because no drive can take their shard
	stuckBefore  int64              // those of the walk before, until this one ends
	sample       *metapb.DataRecord // one of them
}

const (
	// scanAgain is when records are walked again at the earliest although there were none, or the queue is not empty. Only who
	// did not know yet that the drive was lost may have added one since.
	scanAgain = 10 * time.Minute
	// scanPages is how many pages of a walk a group is asked for in one look.
	scanPages = 16
)

// lostDrives are those of which records may still have to be changed.
func (r *Repairer) lostDrives() []id.Drive {
	var all []id.Drive
	f := r.fleet()
	for i := range f.View.Drives {
		if d := &f.View.Drives[i]; d.State == metapb.Drive_GONE {
			all = append(all, d.ID)
		}
	}
	return all
}

// queueLost goes on queueing the data of lost drives in the groups led here. stuck is how many data IDs wait for a drive
// instead.
func (r *Repairer) queueLost(ctx context.Context) (stuck int64) {
	lost := r.lostDrives()
	// A drive may not be lost any more, and who leads a group again looks again.
	maps.DeleteFunc(r.scans, func(k driveGroup, _ *scan) bool { return !slices.Contains(lost, k.drive) || !r.leads(k.group) })
	idle := true
	for _, g := range r.led() {
		var most int64 // a data ID may name several
		for _, d := range lost {
			s := r.scanOf(driveGroup{d, g})
			if err := r.queueDrive(ctx, d, g, s); err != nil {
				r.cfg.Logger.Debug("looking for the shards of a lost drive failed and is tried again", "drive", d, "error", err)
			}
			idle = idle && !s.ended.IsZero() && s.queued+s.stuck == 0
			most = max(most, s.stuck, s.stuckBefore)
		}
		stuck += most
	}
	r.mu.Lock()
	r.idle = idle
	r.mu.Unlock()
	return stuck
}

// scanOf is the last walk for a drive in a group, or a new one if it is time for that.
func (r *Repairer) scanOf(key driveGroup) *scan {
	r.mu.Lock()
	q, takers := *r.queueOf(key.group), r.takers
	r.mu.Unlock()
	s, now := r.scans[key], r.cfg.Now()
	switch {
	case s == nil:
		s = &scan{}
	case s.ended.IsZero():
		return s
	case s.stuck > 0 && (!slices.Equal(s.takers, takers) || r.stuck(s.sample) == 0): // they may have a drive now
	case s.queued > 0 && q.length == 0: // they were repaired
	case q.busy || now.Sub(s.ended) < max(scanAgain, repeatRest*s.ended.Sub(s.began)):
		return s
	}
	r.scans[key] = &scan{began: now, takers: takers, stuckBefore: s.stuck}
	return r.scans[key]
}

// queueDrive goes on with a walk that puts the data of a group that has a shard on a drive on the repair queue. Stuck data stays
// off the queue, where it would be read in vain and hide what can be repaired: its other shards are the scrub's and the readers' to report.
func (r *Repairer) queueDrive(ctx context.Context, d id.Drive, group uint32, s *scan) error {
	for n := 0; n < scanPages && s.ended.IsZero(); n++ {
		a, err := r.cfg.Metadata.Ask(ctx, group, upkeep.ScanData(d)(s.after))
		if err != nil {
			return err
		}
		var ids [][]byte
		after := s.after
		for _, rec := range a.Data {
			if after = rec.DataId; r.stuck(rec) > 0 {
				s.sample = rec
			} else {
				ids = append(ids, rec.DataId)
			}
		}
		if err := r.keeper().QueueRepair(ctx, group, ids); err != nil {
			return err
		}
		s.after, s.queued, s.stuck = after, s.queued+int64(len(ids)), s.stuck+int64(len(a.Data)-len(ids))
		if len(a.LookedTo) > 0 {
			s.after = a.LookedTo
		}
		if a.Truncated {
			continue
		}
		if s.ended, s.stuckBefore = r.cfg.Now(), 0; s.queued > 0 {
			r.cfg.Logger.Info("queued the shards of a lost drive for repair", "drive", d, "group", group, "data_ids", s.queued)
		}
	}
	return nil
}
