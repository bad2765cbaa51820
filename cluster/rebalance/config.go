package rebalance

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// Shards is the interface for rebuilding shards that cannot be copied, and for re-encoding data.
type Shards interface {
	GetVerified(ctx context.Context, ref fanout.Ref, sink func(b []byte) error) error
	Put(ctx context.Context, spec fanout.PutSpec, src io.Reader) ([]id.Drive, error)
	Discard(ctx context.Context, data id.Data, drives []id.Drive)
	RebuildVerified(ctx context.Context, ref fanout.Ref, missing []int, targets []id.Drive) error
}

// Repairs is the interface to the repair queues. It is implemented by *repair.Repairer.
type Repairs interface {
	// Queue adds data that has a shard on a lost drive to the queue of its group.
	Queue(ctx context.Context, group uint32, ids [][]byte) error
	// SetUnplaceable records how much such data was not queued, because no drive can receive the shard.
	SetUnplaceable(group uint32, count int64)
	// IsBusy reports whether the queue of a group is long and making progress.
	IsBusy(group uint32) bool
	// Overdue returns the value for shardmove.Conditions.Overdue.
	Overdue() []id.Drive
}

// Config holds the dependencies and settings of a Rebalancer.
type Config struct {
	Metadata shardmove.Metadata
	Shards   Shards
	Drives   shardmove.DriveResolver
	Layout   shardmove.Layout
	Repairs  Repairs
	// Groups reports which groups this node leads.
	Groups shardmove.Groups
	// Members maps each group in the cluster to the drives that hold its replicas. Groups that do
	// not respond are omitted.
	Members func(ctx context.Context) map[uint32][]id.Drive
	// ReclaimAfter is how long the old copy of a moved shard is kept. Readers that looked up the
	// shard before the move may still need that copy. The default is 1 minute.
	ReclaimAfter time.Duration
	// IsHeld, if set, reports whether a backup has paused moves and deletions.
	IsHeld func() bool
	// StandbyLag returns how far a group's standbys lag behind; see replica.Host.StandbyLag. If it
	// is not nil, the lag is added to ReclaimAfter, because a group that is recovered from a
	// standby may still reference the old copy.
	StandbyLag func(group uint32) time.Duration
	// LeaderState returns a group's term and applied index; see replica.Host.LeaderState. If it is
	// not nil, groups that have not changed are not queried for data to re-encode.
	LeaderState func(group uint32) (term, applied uint64)
	// pollInterval is how often the layout and the pause setting are checked for changes. The
	// default is 1 second.
	pollInterval time.Duration
	// recordsPerSecond limits the scan rate. At the default of 20,000, a scan uses about a tenth of
	// a CPU core, including the work on the group's leader.
	recordsPerSecond int
	Now              func() time.Time
	Logger           *slog.Logger
}

func (c *Config) validate() error {
	if err := kind.Require("rebalance", c, "Metadata", "Shards", "Drives", "Layout", "Repairs", "Groups", "Members"); err != nil {
		return err
	}
	c.ReclaimAfter = cmp.Or(c.ReclaimAfter, time.Minute)
	if c.IsHeld == nil {
		c.IsHeld = func() bool { return false }
	}
	if c.StandbyLag == nil {
		c.StandbyLag = func(uint32) time.Duration { return 0 }
	}
	if c.LeaderState == nil {
		c.LeaderState = func(uint32) (term, applied uint64) { return 0, 0 }
	}
	c.pollInterval = cmp.Or(c.pollInterval, time.Second)
	c.recordsPerSecond = cmp.Or(c.recordsPerSecond, 20_000)
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// The rates and the concurrency are multiplied by shardmove.DriveSet.Scale.
const (
	// defaultBytesPerSecond is the rate at which this node moves shards unless the cluster settings
	// override it. It is about a tenth of the throughput of four disks.
	defaultBytesPerSecond = 64 << 20
	// maxConcurrentMoves is the number of shards moved concurrently. Each move buffers one block.
	// Concurrency matters for small shards, because moving one consists mostly of waiting for
	// commits on the drive and in the group.
	maxConcurrentMoves = 8
	// drainCheckInterval is how often the rebalancer checks whether a draining drive is empty.
	drainCheckInterval = 10 * time.Second
)
