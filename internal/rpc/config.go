package rpc

import (
	"cmp"
	"errors"
	"io"
	"log/slog"
	"math"
	"strings"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/internal/roster"
	"holdfast/internal/secret"
)

// Role is a node's function in the cluster. It is stated in the node's certificate.
type Role uint8

// Node roles. The bit values are used only in memory; certificates contain the name.
const (
	Storage Role = 1 << iota // a cluster member with drives
	Front                    // a cluster member without drives
	Forming                  // not yet a member of a cluster
)

// Roles is a bit set of roles.
type Roles = Role

// Common sets of roles.
const (
	Members = Storage | Front
	Anyone  = Members | Forming
)

func (r Role) String() string {
	var words []string
	for _, w := range []struct {
		role Role
		word string
	}{{Storage, "storage"}, {Front, "front"}, {Forming, "forming"}} {
		if r&w.role != 0 {
			words = append(words, w.word)
		}
	}
	return strings.Join(words, "|")
}

// isSingle reports whether r is exactly one role.
func (r Role) isSingle() bool { return r == Storage || r == Front || r == Forming }

// parseRole returns the role with the given name. For an unknown name it returns 0, a role that is
// not allowed to call any method.
func parseRole(name string) Role {
	for _, r := range []Role{Storage, Front, Forming} {
		if r.String() == name {
			return r
		}
	}
	return 0
}

// Config configures an Identity.
type Config struct {
	// Secret is the cluster secret, from which the peer certificate authority is derived.
	Secret secret.Cluster
	// Node is this node's ID, which peers read from its certificate.
	Node id.Node
	// Role is the initial role. See Identity.SetRole.
	Role Role
	// Cluster returns the ID of this node's cluster, or zero while the cluster is still being
	// formed. It is called for every RPC.
	Cluster func() id.Cluster
	// OnSecretReplaced, if not nil, is called when a peer proves that this node's cluster secret is
	// outdated because the secret was rotated. It may be called often, and must not block.
	OnSecretReplaced func(error)
	// Roster, if not nil, rejects connections from and to copies of nodes. IsOldMember is then
	// required. It reports whether a node that has no roster belongs to the running cluster.
	Roster      *roster.Roster
	IsOldMember func(id.Node) bool
	// Version and Levels describe this program. The defaults come from package release.
	Version string
	Levels  release.Range
	// PeerTimeout is how long to wait for a peer before closing the connection. It applies to
	// connecting, the handshake, ping responses and data acknowledgments. The default is 3 s.
	PeerTimeout time.Duration
	// Now is the clock for issuing and verifying certificates. The default is time.Now.
	Now func() time.Time
	// Rand should be crypto/rand.Reader, except in tests.
	Rand io.Reader
	// Logger receives messages for operators. By default they are discarded.
	Logger *slog.Logger
}

func (c *Config) validate() error {
	switch {
	case c.Secret.IsZero():
		return errors.New("rpc: Config.Secret is required")
	case c.Node == id.Node{}:
		return errors.New("rpc: Config.Node is required")
	case !c.Role.isSingle():
		return errors.New("rpc: Config.Role must be exactly one role")
	case c.Roster != nil && c.IsOldMember == nil:
		return errors.New("rpc: Config.IsOldMember is required when Roster is set")
	case c.Cluster == nil || c.Rand == nil:
		return errors.New("rpc: Config.Cluster and Config.Rand are required")
	}
	if c.Version == "" {
		c.Version = release.FullVersion()
	}
	if c.Levels.IsZero() {
		c.Levels = release.Levels()
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.PeerTimeout = cmp.Or(c.PeerTimeout, 3*time.Second)
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Limits and timeouts shared by clients and servers.
const (
	// MaxMessage is the maximum message size in bytes. It is more than enough for a metadata
	// command (4 MiB) and its envelope. Callers must split larger payloads.
	MaxMessage = 8 << 20
	// CallTimeout is the timeout for a unary call whose context has no deadline. Both the client
	// and the server apply it.
	CallTimeout = 10 * time.Second

	// Flow control windows, in bytes.
	//
	// serverWindow limits how much data a server buffers per stream when its drive is slow. The
	// window holds several shard blocks, so that a sender does not stall in the middle of a block.
	// clientWindow is larger, because clients read responses immediately and a larger window needs
	// fewer updates. (gRPC sends an update after each quarter of the window.) connWindow is shared
	// by all streams of a connection.
	serverWindow = 4 << 20
	clientWindow = 16 << 20
	connWindow   = 64 << 20

	// maxHeaders is the maximum size of a call's metadata in bytes.
	maxHeaders = 16 << 10

	// pingInterval is how long a connection may be idle before the peer is pinged. It is the
	// minimum that gRPC allows for clients.
	pingInterval = 10 * time.Second
	// idleTimeout is how long an unused connection stays open.
	idleTimeout = 10 * time.Minute
)

// ServerConfig holds the resource limits of a Server.
type ServerConfig struct {
	// MaxStreams limits the concurrent calls per connection. Further calls wait on the client side.
	// The default is 1,024.
	MaxStreams int
	// MaxConns limits the number of connections. The default is 4,096, which is enough for about a
	// thousand nodes.
	MaxConns int
}

func (c *ServerConfig) validate() error {
	c.MaxStreams = cmp.Or(c.MaxStreams, 1024)
	c.MaxConns = cmp.Or(c.MaxConns, 4096)
	if c.MaxStreams < 1 || c.MaxStreams > math.MaxInt32 || c.MaxConns < 1 {
		return errors.New("rpc: ServerConfig limits must be at least 1")
	}
	return nil
}
