package rebalance

import (
	"time"

	"holdfast/cluster/planner"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// Progress describes the rebalancing of the groups that this node leads. The cluster's progress is
// the sum over all nodes.
type Progress struct {
	// Scanned is the number of records scanned by the current or most recent survey.
	Scanned int64
	// Surveyed reports whether the counts below are up to date for all groups that this node leads.
	// Layout is the layout version that the counts refer to.
	Surveyed bool
	Layout   uint64
	Paused   bool
	// These fields count the shards and bytes that the current rebalance has moved, and the shards
	// and bytes that it still has to move.
	MovedShards, MovedBytes int64
	LeftShards, LeftBytes   int64
	// WaitingShards is the number of remaining shards whose target drive is offline, full or
	// nonexistent.
	WaitingShards int64
	// Crowded is the number of data IDs that have more than m shards on one node. Such data becomes
	// unreadable if that node fails.
	Crowded int64
	// MinBytes is a lower bound on the number of bytes that the current rebalance must move. It is
	// the sum of the net growth of all drives that gain data.
	MinBytes int64
	// BytesPerSecond is the recent transfer rate, and Limit is the configured maximum.
	BytesPerSecond, Limit int64
	// Eta is the estimated time remaining at the recent rate. It is 0 if nothing remains or nothing
	// is moving.
	Eta time.Duration
	// Drives holds the remaining work for each drive from which shards have to be moved.
	Drives map[id.Drive]Remaining
	// Reencode describes the re-encoding of data. It shares Paused and Limit with shard moves.
	Reencode ReencodeProgress
}

// ReencodeProgress describes the re-encoding in the groups that this node leads. The amount that
// remains is available from shardmove.QuerySchemeUsage.
type ReencodeProgress struct {
	// Count is the number of data IDs re-encoded since startup, and Bytes is the size of their new
	// shards.
	Count, Bytes int64
	// BytesPerSecond is the recent rate at which new shards are written.
	BytesPerSecond int64
	// Waiting is the number of data IDs that are blocked. NoSpace and TooFewDrives count those of
	// them that are not just waiting for an offline drive.
	Waiting, NoSpace, TooFewDrives int64
	// Failed is the number of data IDs whose last attempt failed, and LastError is the cause of one
	// such failure. They are retried.
	Failed    int64
	LastError string
}

// Remaining counts the shards that still have to move off a drive.
type Remaining struct {
	Shards, Bytes int64
}

// counts holds the part of a survey that Progress reports.
type counts struct {
	scanned   int64
	waiting   int64 // misplaced shards that cannot move
	crowded   int64
	gain      map[id.Drive]int64 // target bytes minus current bytes, per drive
	remaining map[id.Drive]Remaining
	blocked   map[planner.Reason]int64 // data IDs that cannot be re-encoded
}

func newCounts() counts {
	return counts{gain: map[id.Drive]int64{}, remaining: map[id.Drive]Remaining{}, blocked: map[planner.Reason]int64{}}
}

func (c *counts) add(drives *shardmove.DriveSet, ref fanout.Ref, step *planner.Step) {
	if c.scanned++; exceedsNodeTolerance(drives, ref) {
		c.crowded++
	}
	size := ref.Layout.ShardLen()
	for _, i := range step.Misplaced {
		d := ref.Drives[i]
		c.remaining[d] = Remaining{c.remaining[d].Shards + 1, c.remaining[d].Bytes + size}
	}
	if step.Action == planner.Blocked && step.Reason != planner.Reclaiming {
		if c.waiting += int64(len(step.Misplaced)); step.Pending {
			c.blocked[step.Reason]++
		}
	}
	if len(step.Misplaced) == 0 || step.Action == planner.Rebuild {
		return
	}
	for i, d := range step.Goal {
		if c.gain[ref.Drives[i]] -= size; !d.IsZero() {
			c.gain[d] += size
		}
	}
}

// exceedsNodeTolerance reports whether any node holds more than m shards of the data. This can
// happen to data written while another node was offline.
func exceedsNodeTolerance(drives *shardmove.DriveSet, ref fanout.Ref) bool {
	shards := map[id.Node]int{}
	for _, d := range ref.Drives {
		if v := drives.Drive(d); v != nil && v.Node != (id.Node{}) {
			if shards[v.Node]++; shards[v.Node] > ref.Layout.M {
				return true
			}
		}
	}
	return false
}

// publish replaces the survey of a group, or removes it if v is nil.
func (r *Rebalancer) publish(group uint32, v *survey) {
	led := r.ledGroups()
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.surveys[group]
	if delete(r.surveys, group); v == nil {
		return
	}
	if r.surveys[group] = v; old != nil && v.steps > 0 {
		v.failed, v.lastError = old.failed, old.lastError
	}
	p, total := &r.progress, r.sumLocked(led, v.state.key)
	if !r.busy && total.LeftShards > 0 {
		p.MovedShards, p.MovedBytes = 0, 0
		r.cfg.Logger.Info("moving shards to balance the drives")
	}
	// MinBytes is fixed by the first survey of each group after a change.
	if len(v.remaining) > 0 && (!r.busy || old == nil || old.state.key != v.state.key) {
		p.MinBytes = p.MovedBytes + total.MinBytes
	}
	busy := total.LeftShards > 0 || r.busy && !total.Surveyed
	if r.busy && !busy {
		r.cfg.Logger.Info("all shards are in place", "moved_shards", p.MovedShards, "moved_bytes", p.MovedBytes, "least_bytes", p.MinBytes)
	}
	r.busy = busy
}

// sumLocked returns the work that remains in the given groups. Its MinBytes is the number of bytes that
// must still move for every drive to reach its target size.
func (r *Rebalancer) sumLocked(groups []uint32, key shardmove.Fingerprint) Progress {
	p, gain := Progress{Surveyed: true, Drives: map[id.Drive]Remaining{}}, map[id.Drive]int64{}
	for _, g := range groups {
		v := r.surveys[g]
		if p.Surveyed = p.Surveyed && v != nil && !v.stale && v.state.key == key; v == nil {
			continue
		}
		p.Scanned, p.WaitingShards, p.Crowded = p.Scanned+v.scanned, p.WaitingShards+v.waiting, p.Crowded+v.crowded
		for d, left := range v.remaining {
			p.LeftShards, p.LeftBytes = p.LeftShards+left.Shards, p.LeftBytes+left.Bytes
			p.Drives[d] = Remaining{p.Drives[d].Shards + left.Shards, p.Drives[d].Bytes + left.Bytes}
		}
		for d, n := range v.gain {
			gain[d] += n
		}
		e := &p.Reencode
		for _, n := range v.blocked {
			e.Waiting += n
		}
		e.NoSpace, e.TooFewDrives = e.NoSpace+v.blocked[planner.NoSpace], e.TooFewDrives+v.blocked[planner.TooFewDrives]
		if e.Failed += v.failed; v.failed > 0 {
			e.LastError = v.lastError.Error()
		}
	}
	for _, n := range gain {
		p.MinBytes += max(0, n)
	}
	return p
}

// recordMove updates the progress after a shard has moved.
func (r *Rebalancer) recordMove(v *survey, m relocation, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.MovedShards, r.progress.MovedBytes = r.progress.MovedShards+1, r.progress.MovedBytes+bytes
	v.gain[m.from], v.gain[m.to] = v.gain[m.from]+bytes, v.gain[m.to]-bytes
	if left := v.remaining[m.from]; left.Shards > 1 {
		v.remaining[m.from] = Remaining{left.Shards - 1, max(0, left.Bytes-bytes)}
	} else {
		delete(v.remaining, m.from)
	}
	r.meter.Add(r.cfg.Now(), bytes)
}

func (r *Rebalancer) recordReencoded(newBytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.Reencode.Count++
	r.progress.Reencode.Bytes += newBytes
}

// recordFailures stores the re-encodings that failed in a pass.
func (r *Rebalancer) recordFailures(v *survey, failed int64, lastError error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v.failed, v.lastError = failed, lastError
}

// Progress returns a snapshot of the rebalancing progress.
func (r *Rebalancer) Progress() Progress {
	drives, led := r.driveSets.Current(), r.ledGroups()
	key := drives.Fingerprint(r.space.hasRoomFunc())
	r.mu.Lock()
	defer r.mu.Unlock()
	p, done := r.sumLocked(led, key), &r.progress
	p.MovedShards, p.MovedBytes, p.MinBytes = done.MovedShards, done.MovedBytes, done.MinBytes
	p.Reencode.Count, p.Reencode.Bytes = done.Reencode.Count, done.Reencode.Bytes
	p.Layout, p.Paused, p.Limit = drives.View.Version, r.settings().GetRebalancePaused(), r.rateLimit()
	p.BytesPerSecond, p.Reencode.BytesPerSecond = r.meter.Rate(r.cfg.Now()), r.reencodeMeter.Rate(r.cfg.Now())
	if p.BytesPerSecond > 0 && p.LeftBytes > 0 && !p.Paused {
		p.Eta = time.Duration(float64(p.LeftBytes) / float64(p.BytesPerSecond) * float64(time.Second)).Round(time.Second)
	}
	return p
}
