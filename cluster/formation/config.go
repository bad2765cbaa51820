package formation

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log/slog"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/formpb"
)

// Self describes the local node.
type Self struct {
	ID         id.Node
	Name, Zone string
	// PeerAddress, GossipAddress and S3Address are the host:port addresses advertised to other
	// nodes.
	PeerAddress, GossipAddress, S3Address string
	// Paths lists the node's data directories. It is empty for a front node. A front node can join
	// a cluster, but cannot help to form one.
	Paths []string
}

// Caller sends formation requests to other nodes. NewCaller returns an implementation that uses
// RPCs.
type Caller interface {
	Hello(ctx context.Context, address string, h *formpb.Hello) (*formpb.Hello, error)
	Accept(ctx context.Context, address string, p *formpb.Plan) (*formpb.Outcome, error)
	Decide(ctx context.Context, address string, d *formpb.Decision) (*formpb.Outcome, error)
}

// Store persists the formation state. Save must not return until the state is durable.
type Store interface {
	Load() (*formpb.Saved, error) // returns nil if nothing was saved
	Save(*formpb.Saved) error
}

// ClusterParams holds the parameters of a new cluster whose values depend on the number of drives.
type ClusterParams struct {
	Scheme           erasure.Scheme
	Groups, Replicas int // number of groups for object keys, and replicas per group
}

// Config configures a Participant.
type Config struct {
	Self Self
	// Expect is the number of storage nodes required to form the cluster. If it is 0, the node only
	// joins an existing cluster.
	Expect int
	// PreviousClusterFile is set if this node's drives are empty, but a file shows that the node
	// once belonged to a cluster. It holds the path of that file. If it is set, Expect is 0.
	PreviousClusterFile string
	// Scheme is the requested erasure scheme. If it is zero, a scheme is chosen based on the number
	// of drives. Scheme must be the same on all nodes.
	Scheme erasure.Scheme
	// Join lists the gRPC addresses (host:port) of other nodes. It may include this node's own
	// address.
	Join []string
	// Resolve expands an entry of Join into host:port addresses. One host name may resolve to many
	// nodes. If Resolve is nil, each entry is treated as one node.
	Resolve func(ctx context.Context, address string) []string
	// Cluster is the ID of the cluster that this node already belongs to, if any. If it is set, the
	// node does not form or join a cluster, but still responds to requests from other nodes.
	Cluster id.Cluster
	Caller  Caller
	Store   Store
	// ChooseParams is called on the coordinator to choose the cluster's parameters. The scheme
	// argument is Config.Scheme.
	ChooseParams func(drivesPerNode []int, scheme erasure.Scheme) (ClusterParams, error)
	// GenerateKeyring creates the sealed root key for a new cluster. If it is nil, the plan for the
	// cluster has no root key.
	GenerateKeyring func(cluster id.Cluster) ([]byte, error)
	// Keyring, if not nil, returns the cluster's sealed root key so that it can be sent to joining
	// nodes. It returns nil if the key is not known yet.
	Keyring func() []byte
	// Rand is the source of random IDs. It defaults to crypto/rand.
	Rand   io.Reader
	Logger *slog.Logger
}

// Protocol timeouts and limits.
const (
	// roundInterval is the time between rounds of Hello requests.
	roundInterval = time.Second
	// peerTTL is how long a node counts as reachable after its last message.
	peerTTL = 5 * time.Second
	// callTimeout is the timeout for a single RPC.
	callTimeout = 2 * time.Second
	// acceptTimeout is how long the coordinator waits for unresponsive nodes before it aborts a
	// plan.
	acceptTimeout = 20 * time.Second
	// commitTimeout is how long the coordinator keeps trying to notify the other nodes of a commit.
	// Nodes that miss the notification learn the outcome by polling.
	commitTimeout = 5 * time.Second
	// maxBackoff is the maximum delay after an aborted plan. The delay is random so that two
	// coordinators do not collide repeatedly.
	maxBackoff = 3 * time.Second
	// logInterval is the minimum time between log messages that explain what the node is waiting
	// for.
	logInterval = 10 * time.Second
	// repeatLogInterval is the time before an unchanged message is logged again.
	repeatLogInterval = time.Minute
	// maxAddresses limits the number of addresses that this node contacts, because peers can report
	// any number of them.
	maxAddresses = 1024
	// maxExpect is the maximum number of nodes in a plan. maxPaths is the maximum number of drives
	// per node.
	maxExpect = 1024
	maxPaths  = 256
)

func (c *Config) validate() error {
	switch {
	case c.Self.ID == (id.Node{}) || c.Self.PeerAddress == "":
		return errors.New("formation: Config.Self.ID and Config.Self.PeerAddress are required")
	case c.Caller == nil:
		return errors.New("formation: Config.Caller is required")
	case c.Expect < 0 || c.Expect > maxExpect || len(c.Self.Paths) > maxPaths:
		return errors.New("formation: invalid --expect value or drive count")
	case c.Expect > 0 && len(c.Self.Paths) == 0:
		return errors.New("formation: --expect requires at least one drive; use only --join on a node without drives")
	case c.Cluster.IsZero() && len(c.Self.Paths) > 0 && c.Store == nil:
		return errors.New("formation: Config.Store is required")
	case c.Expect > 0 && c.ChooseParams == nil:
		return errors.New("formation: Config.ChooseParams is required")
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}
