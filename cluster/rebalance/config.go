package rebalance

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// Shards rebuilds what cannot be copied.
type Shards interface {
	RebuildCompared(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error
}

// Config is what a Rebalancer is made of.
type Config struct {
	Metadata upkeep.Metadata
	Shards   Shards
	Drives   upkeep.Ways
	Layout   upkeep.Layout
	// Groups has the metadata replicas and says which groups are led here.
	Groups upkeep.Groups
	// Members are the drives that have a replica of each group, wherever it is led; a group that does
	// not answer is not in it.
	Members func(ctx context.Context) map[uint32][]id.Drive
	// ReclaimAfter is how long a shard that was moved stays where it was for readers that have
	// found it there. Default 1 min.
	ReclaimAfter time.Duration
	// poll is how soon a change of the layout is noticed, or that rebalancing was paused. Default 1 s.
	poll time.Duration
	// recordsPerSecond bounds what is looked at. Default 20,000: some tenth of a core here and at the
	// leader, which is the same process.
	recordsPerSecond int
	Now              func() time.Time
	Logger           *slog.Logger
}

func (c *Config) validate() error {
	if c.Metadata == nil || c.Shards == nil || c.Drives == nil || c.Layout == nil || c.Groups == nil || c.Members == nil {
		return errors.New("rebalance: Config needs Metadata, Shards, Drives, Layout, Groups and Members")
	}
	c.ReclaimAfter = cmp.Or(c.ReclaimAfter, time.Minute)
	c.poll = cmp.Or(c.poll, time.Second)
	c.recordsPerSecond = cmp.Or(c.recordsPerSecond, 20_000)
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

const (
	// bytesPerSecond of shards are moved by this node when the cluster's settings do not say: a third of what a disk does.
	bytesPerSecond = 64 << 20
	// parallel is how many shards are moved at the same time, each with a buffer of one block: a small one waits for a commit on a drive
	// and one in its group.
	parallel = 8
	// settle is how long the cluster must not have changed before anything is moved: a node that starts again is soon back. maxSettle is
	// waited at most: a drive that comes and goes, or is now and then full, may go on with it.
	settle, maxSettle = 10 * time.Second, 100 * time.Second
	// settleNew is the same where all that changed is that drives came which had not been there: those of a node are registered one
	// after the other.
	settleNew = 3 * time.Second
	// batchSeconds is how long groups are surveyed before their shards move. A small cluster is counted whole by then, so that
	// what is left is known from the start. In a large one each group is a batch.
	batchSeconds = 60
	// interval is the longest time after which what failed is tried again.
	interval = 10 * time.Minute
	// surveyInterval is the time after which records are looked at again although nothing changed: a write that found a drive slow put
	// its shard elsewhere. While a drive leaves it is interval.
	surveyInterval = 24 * time.Hour
	// drainInterval is the time between two questions whether a drive that leaves is empty, and the longest between two attempts to move
	// replicas that wait.
	drainInterval = 10 * time.Second
)
