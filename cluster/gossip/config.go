package gossip

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/hashicorp/memberlist"

	"holdfast/internal/id"
	"holdfast/internal/secret"
)

// Config configures a Gossip.
type Config struct {
	// Self is the metadata that this node advertises.
	Self Node
	// Secrets holds the cluster secret, or two secrets during a rotation. The encryption keys are
	// derived from them; see SetSecrets.
	Secrets []secret.Cluster
	// Listen is the host:port to bind for TCP and UDP. Advertise is the host:port that other nodes
	// connect to, and defaults to Listen. If Listen has no host, Advertise defaults to a private IP
	// address of this machine.
	Listen, Advertise string
	// Seeds returns the gossip addresses (host:port) of other nodes. It is called repeatedly and
	// may block for a few seconds. Host names are resolved after every call.
	Seeds func(ctx context.Context) []string
	// Admission, if not nil, hides copies of nodes from Members.
	Admission Admission
	// Transport replaces memberlist's network transport in tests.
	Transport memberlist.Transport
	Logger    *slog.Logger
}

func (c *Config) validate() error {
	switch {
	case c.Self.ID == (id.Node{}) || c.Self.Cluster.IsZero():
		return errors.New("gossip: Config.Self.ID and Config.Self.Cluster are required")
	case len(c.Secrets) == 0:
		return errors.New("gossip: Config.Secrets is required")
	case c.Listen == "" && c.Transport == nil:
		return errors.New("gossip: Config.Listen is required")
	}
	if c.Seeds == nil {
		c.Seeds = func(context.Context) []string { return nil }
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Failure detection settings. Every probeInterval, each node probes one other node, taking the
// nodes in random order. Each node is therefore probed about once per interval. If a node does not
// respond within probeTimeout, indirect and TCP probes are tried for the rest of the interval. If
// those also fail, the node becomes a suspect and has suspicionMult intervals to prove that it is
// alive. In clusters of more than ten nodes, that period is scaled by log10 of the node count.
//
// With six nodes, detection takes 1.2 to 2.4 s, and 1.6 s on average. Shorter settings cause
// flapping on a busy two-core machine, where a process may wait several hundred milliseconds to be
// scheduled.
const (
	probeInterval = 400 * time.Millisecond
	probeTimeout  = 250 * time.Millisecond
	suspicionMult = 2
	// indirectChecks is the number of other nodes that are asked to probe an unresponsive node.
	// Indirect probes keep one bad link from causing a node to be marked dead.
	indirectChecks = 3
	// maxAwareness is the maximum factor by which an overloaded node lengthens its probe interval.
	// A higher factor would make failure detection too slow.
	maxAwareness = 2
	// gossipInterval is the time between rounds of updates. Each round goes to gossipNodes nodes.
	gossipInterval = 100 * time.Millisecond
	gossipNodes    = 3
	// gossipToDeadTime is how long updates are still sent to a node after it was declared dead. A
	// node that was only paused can then announce that it is alive, without having to rejoin.
	gossipToDeadTime = 30 * time.Second
	// retransmitMult determines how many times an update is retransmitted. The count is this value
	// multiplied by log10 of the number of nodes. With memberlist's default of 4, updates sometimes
	// miss a node when five nodes start together.
	retransmitMult = 8
	// pushPullInterval is how often a node exchanges its full state with one other node, to recover
	// missed updates. In clusters of more than 32 nodes, memberlist lengthens the interval.
	pushPullInterval = 5 * time.Second
	// streamTimeout is the timeout for opening a stream and for reading from or writing to it.
	streamTimeout = 3 * time.Second
)

// Settings for reconnecting to missing nodes.
const (
	// minJoinBackoff and maxJoinBackoff are the limits of the exponential backoff between attempts
	// to join one address.
	minJoinBackoff = time.Second
	maxJoinBackoff = 15 * time.Second
	// maxJoins is the maximum number of addresses tried in one round. They are tried concurrently.
	maxJoins = 16
	// resolveTimeout is the timeout for one DNS lookup.
	resolveTimeout = 2 * time.Second
	// maxSeeds is the maximum number of seeds. maxKnown is the maximum number of members that are
	// tracked. When maxKnown is exceeded, the members that have been dead the longest are evicted
	// first.
	maxSeeds = 256
	maxKnown = 4096
	// logInterval is the minimum time between log messages with the same peer and cause.
	logInterval = time.Minute
)

// memberlistConfig returns the configuration for memberlist.
func (c *Config) memberlistConfig(name string, keys *memberlist.Keyring) *memberlist.Config {
	o := memberlist.DefaultLANConfig()
	o.Name, o.Keyring = name, keys
	o.ProbeInterval, o.ProbeTimeout = probeInterval, probeTimeout
	o.SuspicionMult, o.IndirectChecks, o.AwarenessMaxMultiplier = suspicionMult, indirectChecks, maxAwareness
	o.GossipInterval, o.GossipNodes, o.GossipToTheDeadTime = gossipInterval, gossipNodes, gossipToDeadTime
	o.RetransmitMult = retransmitMult
	o.PushPullInterval, o.TCPTimeout = pushPullInterval, streamTimeout
	o.EnableCompression = false // messages are short and encrypted
	return o
}
