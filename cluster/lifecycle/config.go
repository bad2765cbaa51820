package lifecycle

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"time"

	"holdfast/bucket/lifecycle"
	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/audit"
	"holdfast/internal/release"
)

// Groups reports whether this node is the leader of a group.
type Groups interface {
	IsLeader(group uint32) bool
}

// Config configures a Runner.
type Config struct {
	Metadata shardmove.Metadata
	// Groups is checked before each deletion and after each page. If it is nil, this node counts as
	// the leader of all groups.
	Groups Groups
	// Guard pauses the rules after a recovery. By default, only stored recoveries count.
	Guard *cluster.DeletionGuard
	// Level returns the cluster's active protocol level. It defaults to the highest level that this
	// build supports.
	Level func() release.Level
	// Clocks returns the current time on each of the other nodes. It is nil if there are no other
	// nodes.
	Clocks func() []time.Time
	// Interval is the time from the start of one scan to the start of the next. Start times are
	// aligned to the Unix epoch. With the default of 24 h, scans therefore start at midnight UTC,
	// which is when rules become due. If a scan takes longer than Interval, the next one starts
	// immediately.
	Interval time.Duration
	// Day is the duration that counts as one day in lifecycle rules. It defaults to 24 h and should
	// be changed only in tests.
	Day time.Duration
	// scanRate is the maximum number of versions and uploads that this node scans per second
	// (default 5000). Unless the scan is overdue, each command counts as actionCost versions.
	scanRate int
	// pageSize is the number of versions or uploads per query. The default of 500 keeps a response
	// below 1 MiB, even if it includes tags.
	pageSize int
	// saveInterval is the time between saves of a scan's progress (default 1 min).
	saveInterval time.Duration
	// Audit, if not nil, receives an entry for each object, version and upload that a rule deletes.
	Audit *audit.Log
	// Rand is the source of version IDs for delete markers. It defaults to crypto/rand.
	Rand   io.Reader
	Now    func() time.Time
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Metadata == nil {
		return errors.New("lifecycle: Config.Metadata is required")
	}
	if c.Interval < 0 || c.Day < 0 {
		return errors.New("lifecycle: Interval and Day must not be negative")
	}
	c.Interval = cmp.Or(c.Interval, lifecycle.Day)
	c.Guard = cmp.Or(c.Guard, &cluster.DeletionGuard{Metadata: c.Metadata})
	c.Day = cmp.Or(c.Day, lifecycle.Day)
	c.saveInterval = cmp.Or(c.saveInterval, time.Minute)
	c.scanRate = cmp.Or(c.scanRate, 5000)
	c.pageSize = cmp.Or(c.pageSize, 500)
	if c.Level == nil {
		c.Level = func() release.Level { return release.Levels().Max }
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Stats holds this node's lifecycle counters since startup.
type Stats struct {
	Scanned  int64 // versions, delete markers and uploads examined
	Expired  int64 // current versions deleted or hidden by a delete marker
	Removed  int64 // noncurrent versions deleted
	Markers  int64 // expired delete markers removed
	Aborted  int64 // incomplete uploads aborted
	Locked   int64 // versions kept by object lock; counted again in every scan
	Changed  int64 // entries skipped because they changed after being read
	Failed   int64 // actions that failed for any other reason
	Walks    int64 // completed group scans
	LastWalk time.Time
}
