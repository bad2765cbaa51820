package rebalance

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// Shards rebuilds the shards that cannot be copied.
type Shards interface {
	RebuildVerified(ctx context.Context, ref fanout.Ref, missing []int, targets []id.Drive) error
}

// Config holds the dependencies and settings of a Rebalancer.
type Config struct {
	Metadata shardmove.Metadata
	Shards   Shards
	Drives   shardmove.DriveResolver
	Layout   shardmove.Layout
	// Groups manages the metadata replicas and reports which groups this node leads.
	Groups shardmove.Groups
	// Members returns the drives that hold a replica of each group in the cluster. Groups that do
	// not respond are omitted.
	Members func(ctx context.Context) map[uint32][]id.Drive
	// ReclaimAfter is how long the old copy of a moved shard is kept for readers that have already
	// looked it up. The default is 1 minute.
	ReclaimAfter time.Duration
	// pollInterval is how often the layout and the pause setting are checked for changes. The
	// default is 1 second.
	pollInterval time.Duration
	// recordsPerSecond limits the scan rate. At the default of 20,000, a scan uses about a tenth of
	// a CPU core, including the time that the group's leader spends serving it.
	recordsPerSecond int
	Now              func() time.Time
	Logger           *slog.Logger
}

func (c *Config) validate() error {
	if c.Metadata == nil || c.Shards == nil || c.Drives == nil || c.Layout == nil || c.Groups == nil || c.Members == nil {
		return errors.New("rebalance: Config requires Metadata, Shards, Drives, Layout, Groups and Members")
	}
	c.ReclaimAfter = cmp.Or(c.ReclaimAfter, time.Minute)
	c.pollInterval = cmp.Or(c.pollInterval, time.Second)
	c.recordsPerSecond = cmp.Or(c.recordsPerSecond, 20_000)
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

const (
	// defaultBytesPerSecond is the rate at which this node moves shards unless the cluster settings
	// override it. It is about a third of the throughput of a disk.
	defaultBytesPerSecond = 64 << 20
	// maxConcurrentMoves is the number of shards moved concurrently. Each move buffers one block.
	// Concurrency matters for small shards, whose moves spend most of their time waiting for the
	// drive and the group to commit.
	maxConcurrentMoves = 8
	// debounceDelay is how long the cluster must be unchanged before anything moves, so that a node
	// restart causes no moves. maxDebounceDelay limits the total wait, because a drive can flap or
	// fill up repeatedly.
	debounceDelay, maxDebounceDelay = 10 * time.Second, 100 * time.Second
	// newDriveDebounceDelay replaces debounceDelay if the only change is that drives were added.
	// Some delay is still needed, because the drives of a node register one after another.
	newDriveDebounceDelay = 3 * time.Second
	// batchSeconds is how long groups are surveyed before their shards start to move. A small
	// cluster is fully surveyed within this time, so the total work is known from the start. In a
	// large cluster each group is its own batch.
	batchSeconds = 60
	// maxRetryInterval is the maximum delay before failed work is retried.
	maxRetryInterval = 10 * time.Minute
	// surveyInterval is how often records are surveyed when the cluster has not changed. Periodic
	// surveys are needed because a write uses a substitute drive when the selected drive is slow.
	// While a drive is draining, maxRetryInterval applies instead.
	surveyInterval = 24 * time.Hour
	// drainCheckInterval is the time between checks of whether a draining drive is empty. It is
	// also the maximum delay between attempts to move pending replicas.
	drainCheckInterval = 10 * time.Second
)
