package outbox

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// Metadata is the interface through which this package accesses the metadata groups.
type Metadata interface {
	Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error)
	Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
	Groups() uint32
}

// Groups reports which groups this node leads.
type Groups interface {
	// Term returns the group's Raft term if this node is its leader, and 0 otherwise.
	Term(group uint32) uint64
}

// Receiver sends events to targets.
type Receiver interface {
	// Deliver sends events of one bucket, oldest first, and returns the number that were delivered.
	// The caller retries the rest later. If the target was removed, Deliver returns ErrNoTarget and
	// the events are dropped.
	Deliver(ctx context.Context, target string, events []*metapb.Event) (delivered int, err error)
}

// ErrNoTarget means that a target was removed.
var ErrNoTarget = errors.New("the target was removed")

// ErrBucketRejected means that a target is working but rejects the events of one bucket. Delivery
// for other buckets continues.
var ErrBucketRejected = errors.New("the target rejects events from this bucket")

// ErrDenied means that some events were discarded for lack of permission. The discarded events
// count as delivered and are not retried. The error is still stored as the target's last error.
//
// Its text is part of the stored format: it marks the error of a metapb.TargetState as a denial.
var ErrDenied = errors.New("permission denied")

// Config configures a Runner.
type Config struct {
	Metadata Metadata
	Groups   Groups
	Receiver Receiver
	// Level returns the cluster's active protocol level.
	Level func() release.Level
	// AckInterval is the time between acknowledgments in a group (default 1 s). After a crash, the
	// events of the last interval are delivered again.
	AckInterval time.Duration
	// MinBackoff and MaxBackoff limit the delay between retries while a target is failing. They
	// default to 500 ms and 15 s.
	MinBackoff, MaxBackoff time.Duration
	Now                    func() time.Time
	Logger                 *slog.Logger
}

func (c *Config) validate() error {
	if err := kind.Require("outbox", c, "Metadata", "Groups", "Receiver", "Level"); err != nil {
		return err
	}
	c.AckInterval = cmp.Or(c.AckInterval, time.Second)
	c.MinBackoff = cmp.Or(c.MinBackoff, 500*time.Millisecond)
	c.MaxBackoff = cmp.Or(c.MaxBackoff, 15*time.Second)
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

const (
	// maxEventsPerPage is the maximum number of events per call to Deliver.
	maxEventsPerPage = 256
	// maxBufferedPerOutbox and maxBufferedPerGroup limit the number of events kept in memory. The
	// buffered events take up to about 5 MB per group. Events that do not fit are read from the
	// group's tables.
	maxBufferedPerOutbox = 1024
	maxBufferedPerGroup  = 8192
	// maxAcked, maxAckedBoxes and maxStates keep an AckEvents command within its size limits.
	maxAcked      = 2000
	maxAckedBoxes = 500
	maxStates     = 50
	// dropCountRetention is how long an empty outbox keeps its count of dropped events.
	dropCountRetention = 7 * 24 * time.Hour
	// listPageSize is the number of outboxes listed per query.
	listPageSize = 1000
	// finalAckTimeout is the timeout for the last acknowledgment, which is sent when this node
	// stops delivering a group's events.
	finalAckTimeout = 2 * time.Second
)
