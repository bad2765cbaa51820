package rebalance

import (
	"context"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

const (
	// lateWriteCheckDelay is the time after retirement at which a drive is checked again for
	// references. Nodes with a stale view may have written to the drive as it was retired, and
	// those writes have committed by then. Longer writes omit the drive from their records.
	lateAfter = time.Minute
	// emptyCheckBackoffFactor is the minimum delay between checks whether a drive is empty, as a
	// multiple of the duration of the last check.
	restFactor = 9
	// lateWriteCheckWindow is the time after retirement at which checks for late writes stop, even
	// if the leader has changed.
	lateUntil = time.Hour
)

// emptyCheckState holds the time of the first check whether a drive is empty, and the earliest time
// for the next check.
type waiting struct{ since, until time.Time }

func (b *Rebalancer) retireLoop(ctx context.Context) {
	last := map[id.Drive]uint32{}   // the group last found to reference each drive
	waits := map[id.Drive]waiting{} // drives that were not yet empty
	sure := map[id.Drive]bool{}     // retired drives that passed the check for late writes
	var next time.Time
	for beat.Pause(ctx, b.cfg.poll) == nil {
		if !b.leads(meta.SystemGroup) {
			continue
		}
		b.retireEmpty(ctx, last, waits)
		if now := b.cfg.Now(); now.After(next) {
			b.checkRetired(ctx, sure)
			next = now.Add(drainInterval)
		}
	}
}

// checkRetiredDrives marks a retired drive as lost if a record still references it. Repair then
// rebuilds its shards on other drives.
func (b *Rebalancer) checkRetired(ctx context.Context, sure map[id.Drive]bool) {
	for _, d := range b.eye.Fleet().View.Drives {
		age := b.cfg.Now().Sub(d.Changed)
		if d.State != metapb.Drive_RETIRED || age > lateUntil {
			delete(sure, d.ID)
			continue
		}
		if sure[d.ID] || age < lateAfter {
			continue
		}
		named, err := upkeep.NamedAnywhere(ctx, b.cfg.Metadata, d.ID, map[id.Drive]uint32{})
		if err == nil && named {
			b.cfg.Logger.Warn("a drive received data during its drain; rebuilding that data on other drives", "drive", d.ID)
			err = upkeep.SetState(ctx, b.cfg.Metadata, b.cfg.Now().UnixMilli(), d.ID, d.Removed, metapb.Drive_GONE, metapb.Drive_RETIRED)
		}
		sure[d.ID] = err == nil
	}
}

// retireEmptyDrives retires the draining and lost drives that are no longer referenced. It runs on
// the leader of the system group and queries all groups. This can scan every record, so repeated
// checks back off. The first check is immediate, so that a drive that is already empty does not
// delay the next removal.
func (b *Rebalancer) retireEmpty(ctx context.Context, last map[id.Drive]uint32, waits map[id.Drive]waiting) {
	f := b.eye.Fleet()
	version := f.View.Version
	var members map[uint32][]id.Drive
	for i := range f.View.Drives {
		d := &f.View.Drives[i]
		lost := d.State == metapb.Drive_GONE
		if !lost && f.Fate(d.ID) != upkeep.Leaves {
			delete(last, d.ID)
			delete(waits, d.ID)
			continue
		}
		begin, wait := b.cfg.Now(), waits[d.ID]
		if begin.Before(wait.until) {
			continue
		}
		if members == nil {
			members = b.cfg.Members(ctx)
		}
		empty, err := b.empty(ctx, d.ID, members, last)
		if wait.since.IsZero() {
			wait.since = begin
		}
		end := b.cfg.Now()
		wait.until = end.Add(max(restFactor*end.Sub(begin), min(drainInterval, end.Sub(wait.since))))
		waits[d.ID] = wait
		switch {
		case err != nil || !empty:
		case lost: // The drive may register again unless an operator has removed it, so read the latest flag.
			err = upkeep.SetState(ctx, b.cfg.Metadata, b.cfg.Now().UnixMilli(), d.ID, b.eye.Fleet().Removed(d.ID), metapb.Drive_RETIRED, metapb.Drive_GONE)
			if err == nil {
				b.cfg.Logger.Info("all data of a lost drive is rebuilt", "drive", d.ID)
				return // the layout has changed, so the remaining checks would be stale
			}
		default: // mark the drive as removed, or it would register again
			var now uint64
			if now, err = upkeep.TakeOut(ctx, b.cfg.Metadata, b.cfg.Now().UnixMilli(), d.ID, metapb.Drive_RETIRED, version); err == nil {
				version = now
				b.cfg.Logger.Info("a drive is drained; you can unplug it", "drive", d.ID, "path", d.Status.Path)
			}
		}
		if err != nil && ctx.Err() == nil && !kind.Is(err, kind.Conflict) {
			b.cfg.Logger.Debug("cannot determine whether a drive is empty; retrying", "drive", d.ID, "error", err)
		}
	}
}

// isDriveEmpty reports whether drive d has no referenced shards and no metadata replicas.
func (b *Rebalancer) empty(ctx context.Context, d id.Drive, members map[uint32][]id.Drive, last map[id.Drive]uint32) (bool, error) {
	if has, err := upkeep.HasReplica(members, b.cfg.Metadata.Groups(), d); has || err != nil {
		return false, err
	}
	named, err := upkeep.NamedAnywhere(ctx, b.cfg.Metadata, d, last)
	return !named && err == nil, err
}
