package wire

import (
	"context"
	"log/slog"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/rpc"
)

// Dialer opens channels and streams to nodes. It is implemented by *rpc.Pool.
type Dialer interface {
	Stream(ctx context.Context, address, method string) (*rpc.Stream, error)
	Channel(ctx context.Context, address, method string) (*rpc.Channel, error)
}

// Config configures a Transport or a Router.
type Config struct {
	// Dialer opens channels and snapshot streams.
	Dialer Dialer
	// Peers maps drives to nodes.
	Peers Peers
	// Logger receives messages for operators. By default they are discarded.
	Logger *slog.Logger

	// stallTimeout is how long opening or writing to a stream may block. The default is 5 s.
	stallTimeout time.Duration
	// SilenceTimeout is how long a node with pending requests may be silent before it is considered
	// hung. Requests that another node can take over are then sent elsewhere. The default is 1 s,
	// which equals four keepalive intervals.
	SilenceTimeout time.Duration
	// AbandonTimeout is how long a node may be silent before its remaining requests fail and its
	// stream is closed. The default is 2.5 s.
	AbandonTimeout time.Duration
	// maxCalls is the maximum number of requests in flight to one node. The default is 4096.
	maxCalls int
	// IsolationCheckInterval is how often the Router checks whether isolated local replicas have
	// been removed from their groups. The default is 10 s.
	IsolationCheckInterval time.Duration
}

func (c *Config) validate() error {
	if err := kind.Require("wire", c, "Dialer", "Peers"); err != nil {
		return err
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	setDefault(&c.stallTimeout, 5*time.Second)
	setDefault(&c.SilenceTimeout, time.Second)
	setDefault(&c.AbandonTimeout, 2500*time.Millisecond)
	setDefault(&c.maxCalls, 4096)
	setDefault(&c.IsolationCheckInterval, 10*time.Second)
	return nil
}

func setDefault[T int | time.Duration](field *T, value T) {
	if *field <= 0 {
		*field = value
	}
}

const (
	// maxQueuedMessages and maxQueuedBytes limit the send queue for one node. A full queue drops
	// its oldest messages. The limits match the maximum amount of unacknowledged data that Raft
	// sends to the drives of one node.
	maxQueuedMessages, maxQueuedBytes = 16 << 10, 32 << 20
	// snapshotStallTimeout is how long a snapshot transfer may go without progress.
	snapshotStallTimeout = 30 * time.Second
	// minBackoff and maxBackoff are the shortest and longest delays between attempts to open a
	// stream.
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
	// maxTimeout is the maximum duration of a request. It is long enough to move a replica.
	maxTimeout = time.Hour
	// queueIdleTimeout is how long an unused send queue and its stream stay open. If there have
	// been no messages for a node for this long, the node has probably left the cluster.
	queueIdleTimeout = 10 * time.Minute
	// logInterval is the minimum time between log messages about the same node. maxLogLimiterKeys
	// is the maximum number of nodes for which that time is tracked.
	logInterval       = time.Minute
	maxLogLimiterKeys = 1024
)
