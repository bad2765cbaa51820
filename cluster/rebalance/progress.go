package rebalance

import (
	"time"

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
	// Waiting is the number of data IDs that the last scans skipped, because a drive that they need
	// is offline, full or nonexistent.
	Waiting int64
	// Failed is the number of data IDs whose last attempt failed, and LastError is the cause of one
	// such failure. They are retried.
	Failed    int64
	LastError string
}

// Remaining counts the shards that still have to move off a drive.
type Remaining struct {
	Shards, Bytes int64
}

// surveyCounts holds the results of surveying one or more groups.
type surveyCounts struct {
	scanned       int64
	shards, bytes int64 // totals for the misplaced shards
	movable       int64 // misplaced shards that have a target drive
	blocked       int64 // shards that must wait for a repair
	crowded       int64
	gain          map[id.Drive]int64 // target bytes minus current bytes, per drive
	remaining     map[id.Drive]Remaining
}

func newSurveyCounts() *surveyCounts {
	return &surveyCounts{gain: map[id.Drive]int64{}, remaining: map[id.Drive]Remaining{}}
}

func (c *surveyCounts) add(other *surveyCounts) {
	c.scanned, c.shards, c.bytes = c.scanned+other.scanned, c.shards+other.shards, c.bytes+other.bytes
	c.movable, c.blocked, c.crowded = c.movable+other.movable, c.blocked+other.blocked, c.crowded+other.crowded
	for d, n := range other.gain {
		c.gain[d] += n
	}
	for d, l := range other.remaining {
		c.remaining[d] = Remaining{Shards: c.remaining[d].Shards + l.Shards, Bytes: c.remaining[d].Bytes + l.Bytes}
	}
}

// minBytesToMove returns the minimum number of bytes that must move for every drive to reach its
// target size.
func (c *surveyCounts) minBytesToMove() (n int64) {
	for _, gain := range c.gain {
		n += max(0, gain)
	}
	return n
}

// Progress returns a snapshot of the rebalancing progress.
func (r *Rebalancer) Progress() Progress {
	version, key, led := r.driveSets.Current().View.Version, r.currentFingerprint(), r.ledGroups()
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.progress
	p.Layout, p.Surveyed = version, r.shardCoverage.isCurrent(key, led)
	p.Paused = r.paused()
	p.Limit = r.rateLimit()
	p.BytesPerSecond = r.meter.Rate(r.cfg.Now())
	if p.BytesPerSecond > 0 && p.LeftBytes > 0 && !p.Paused {
		p.Eta = time.Duration(float64(p.LeftBytes) / float64(p.BytesPerSecond) * float64(time.Second)).Round(time.Second)
	}
	p.Drives = make(map[id.Drive]Remaining, len(r.remaining))
	for d, l := range r.remaining {
		if l != (Remaining{}) {
			p.Drives[d] = l
		}
	}
	for _, g := range led {
		p.Crowded += r.crowded[g]
		last := r.reencodeResults[g]
		p.Reencode.Waiting, p.Reencode.Failed = p.Reencode.Waiting+last.waiting, p.Reencode.Failed+last.failed
		if last.lastError != nil {
			p.Reencode.LastError = last.lastError.Error()
		}
	}
	p.Reencode.BytesPerSecond = r.reencodeMeter.Rate(r.cfg.Now())
	return p
}
