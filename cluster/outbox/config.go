package outbox

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"holdfast/proto/metapb"
)

// Metadata is what is needed of the metadata groups.
type Metadata interface {
	Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error)
	Ask(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
	Groups() uint32
}

// Groups says which groups are led here.
type Groups interface {
	// Term is that in which a group is led here; 0: it is not.
	Term(group uint32) uint64
}

// Receiver sends events to targets.
type Receiver interface {
	// Deliver sends events of one bucket, oldest first, and returns how many arrived; the others come again. The error is
	// ErrNoTarget if the target was removed: then its events are dropped.
	Deliver(ctx context.Context, target string, events []*metapb.Event) (arrived int, err error)
}

// ErrNoTarget means that a target was removed.
var ErrNoTarget = errors.New("the target was removed")

// ErrBucket means that a target works, but takes no events of this bucket. Those of others go on.
var ErrBucket = errors.New("the target refuses the bucket")

// ErrDenied means that some events were discarded for lack of permission. They count as arrived and
// are not retried, but the error is stored as the target's last error.
var ErrDenied = errors.New("permission denied")

// Config is what a Runner is made of.
type Config struct {
	Metadata Metadata
	Groups   Groups
	Receiver Receiver
	// AckEvery is the time between two acknowledgements of a group. After a crash, the events of this time arrive again. Default 1 s.
	AckEvery time.Duration
	// FirstPause and LongestPause are between two attempts while a target fails. Default 500 ms and 15 s.
	FirstPause, LongestPause time.Duration
	Now                      func() time.Time
	Logger                   *slog.Logger
}

func (c *Config) validate() error {
	if c.Metadata == nil || c.Groups == nil || c.Receiver == nil {
		return errors.New("outbox: Config needs Metadata, Groups and Receiver")
	}
	for _, d := range []struct {
		field *time.Duration
		value time.Duration
	}{{&c.AckEvery, time.Second}, {&c.FirstPause, 500 * time.Millisecond}, {&c.LongestPause, 15 * time.Second}} {
		if *d.field <= 0 {
			*d.field = d.value
		}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

const (
	// pageEvents is how many events a target gets at a time.
	pageEvents = 256
	// maxAhead bounds the events of an outbox that are kept in memory, and maxAheadAll those of a group: some 5 MB. The rest is read
	// from the group's tables.
	maxAhead    = 1024
	maxAheadAll = 8192
	// maxAcked, maxAckedBoxes and maxStates are below the bounds of one AckEvents.
	maxAcked      = 2000
	maxAckedBoxes = 500
	maxStates     = 50
	// forgetAfter is how long an outbox tells that it has dropped events.
	forgetAfter = 7 * 24 * time.Hour
	// listPage is how many outboxes are asked for at a time.
	listPage = 1000
	// lastAck bounds the acknowledgement when a group is led elsewhere, or the server stops.
	lastAck = 2 * time.Second
)
