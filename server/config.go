package server

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"holdfast/api/admin"
	"holdfast/api/rights"
	"holdfast/bucket/acl"
	"holdfast/cluster/keyring"
	"holdfast/cluster/operate"
	"holdfast/cluster/revive"
	"holdfast/erasure"
	"holdfast/exchange/bootstrap"
	"holdfast/identity/oidc"
	"holdfast/internal/audit"
	"holdfast/internal/release"
	"holdfast/internal/secret"
	"holdfast/node/drive"
	"holdfast/object"
	"holdfast/seal/kms/vault"
)

// Config is all that a server is made from. Names of flags stand for the fields in its errors.
type Config struct {
	// Data are the data directories, one per drive. A node without any is a front: it serves clients and stores nothing.
	Data []string
	// Network joins this node to others. Its zero value is a server without other nodes.
	Network Network
	// Address to listen on, host:port. HTTPS and HTTP share the port.
	Address string
	// TLSCert and TLSKey are PEM files of a certificate that clients trust already. Without them the server issues one under the
	// cluster's own authority.
	TLSCert, TLSKey string
	// CertsDir keeps what the server issues, outside the drives, so that a lost drive costs no certificate. Default: certs beside
	// the first data directory.
	CertsDir string
	// Secret is shared by all nodes of a cluster. It admits this node, and opens the root key that stored data depends on.
	Secret secret.Cluster
	// Root are the credentials of the operator, who may do everything.
	Root secret.Root
	// Scheme of new data. The first start decides it for ever; zero derives it from the number of drives.
	Scheme erasure.Scheme
	// PostSignatureV2 accepts browser uploads with HMAC-SHA1, for old web pages.
	PostSignatureV2 bool
	// PresignSignatureV2 accepts presigned URLs with HMAC-SHA1, which some SDKs make by default.
	PresignSignatureV2 bool
	// Vault keeps the master keys of SSE-KMS outside the cluster; nil: the cluster keeps them.
	Vault *Vault
	// SignIn is the OpenID Connect provider that people sign in with; its zero value: none.
	SignIn oidc.SignIn
	// OIDCCAFile has certificates, as PEM, that are trusted for all identity providers besides the system's; "": none.
	OIDCCAFile string
	// BlockSSEC refuses uploads with customer keys, except to buckets whose settings allow them.
	BlockSSEC bool
	// TrustedProxies end TLS for clients: their X-Forwarded-… headers are believed.
	TrustedProxies []netip.Prefix
	// SecretsOverHTTP answers new secret keys to clients without TLS, too.
	SecretsOverHTTP bool
	// Domains have buckets as subdomains (virtual-host style).
	Domains []string
	// Region that clients sign for.
	Region string
	// DefaultOwnership of objects in buckets that are created without one. Default: acl.Enforced, which disables ACLs.
	DefaultOwnership acl.Ownership
	// ReclaimAfter is the least time that deleted data stays on the drives, because running reads still need it.
	ReclaimAfter time.Duration
	// ScrubInterval is the time in which every shard is verified once; negative: never.
	ScrubInterval time.Duration
	// LifecycleInterval is the time between runs of lifecycle rules. Default 24 h; negative: never.
	LifecycleInterval time.Duration
	// LifecycleDay is the length of a day in lifecycle rules. Default 24 h; tests shorten it.
	LifecycleDay time.Duration
	// ShutdownDelay is the time between the signal to stop and the end of service, in which load balancers notice.
	ShutdownDelay time.Duration
	// Drain is how long running requests may take when the server stops; then their connections are closed.
	Drain time.Duration
	// ElectionPatience is how long the metadata groups may take to elect leaders at the start. After that, too few of the cluster's
	// drives are here. Default 30 s, which is several elections.
	ElectionPatience time.Duration
	// MemoryLimit is the soft limit of the heap in bytes. Default: 0, which grows with what is in use.
	MemoryLimit int64
	// MetricsToken is the bearer token that /-/metrics wants, from this machine, too; "": only this machine may read them.
	MetricsToken string
	// Audit says where the audit log is, and how much it may hold; without a Dir there is none. The server fills in the rest.
	Audit audit.Config
	// Console serves the web console at /-/console/.
	Console bool
	// Bootstrap has buckets, users and policies to create or update at each start. A mistake in it keeps no server from starting.
	Bootstrap bootstrap.Source
	// Added is called with the path of a drive that was added while the server runs, so that the next start has it in Data; nil
	// where the operator sees to that.
	Added func(path string) error
	// OneDisk: all drives are on one disk on purpose, for tests.
	OneDisk bool
	// Version of the program, for other nodes, metrics and the status. Default: that of package release.
	Version string
	// Logger takes what operators should know. Default: none of it.
	Logger *slog.Logger
	// Drive is what all drives are opened with, but for what each has of its own. Zero outside tests.
	Drive drive.Config
	// Sockets connect the server. Default: those of the machine; a simulation has others.
	Sockets Sockets
	// Now is the clock of the object engine, the repair and the rebalance. Default: time.Now; a simulation has one that jumps.
	Now func() time.Time
}

// Sockets are how a server listens, for clients and for other nodes, and how it reaches the nodes. A nil field is TCP, and UDP for gossip.
type Sockets struct {
	Listen func(address string) (net.Listener, error)
	Dial   func(ctx context.Context, address string) (net.Conn, error)
	Gossip memberlist.Transport
}

// Ready is what a server tells once it serves.
type Ready struct {
	// Address that it listens on, with the port.
	Address string
	// CA is the file of the certificate to trust; "" when the operator brought a certificate.
	CA string
	// Drives that are in use here.
	Drives int
	// Scheme of new data.
	Scheme erasure.Scheme
	// Engine and Operator do without HTTP what clients and operators ask for.
	Engine   *object.Engine
	Operator *operate.Operator
	Reviver  *revive.Reviver
	Lost     admin.Lost
	// Rights says who may use which route.
	Rights []rights.Row
}

// config is the Config with what the server finds out about the cluster's root key.
type config struct {
	Config
	// keys has the root key, from which all derives that is stored; see openKeyring. root is that key, zero until it is known.
	keys       *keyring.Keeper
	root       secret.Cluster
	newCluster bool // there was no drive of a cluster here at the start
	// shardBufferBytes is fanout.Config.BufferLimit, derived from the memory limit of the cgroup.
	shardBufferBytes int64
}

func (c *Config) validate() error {
	switch {
	case len(c.Data) == 0 && !c.Network.Enabled():
		return errors.New("no data directory is set")
	case c.Address == "":
		return errors.New("--address is empty: use HOST:PORT or :PORT")
	case c.Root.IsZero() || c.Secret.IsZero():
		return errors.New("the root credentials or the cluster secret are missing")
	case c.Drain <= 0:
		return errors.New("--drain-timeout must be positive")
	case c.ShutdownDelay < 0:
		return errors.New("--shutdown-delay must not be negative")
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Version == "" {
		c.Version = release.Text()
	}
	c.DefaultOwnership = cmp.Or(c.DefaultOwnership, acl.Enforced)
	if c.Sockets.Listen == nil {
		c.Sockets.Listen = func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	}
	c.ElectionPatience = cmp.Or(c.ElectionPatience, 30*time.Second)
	return nil
}

// Network is how a node finds the others, and they it.
type Network struct {
	// Join are the peer addresses (host:port) of nodes to ask for the cluster.
	Join []string
	// Expect is how many nodes with drives form a new cluster, so that they do not form several; 0 joins an existing one.
	Expect int
	// Zone is the failure domain of this node, for example its rack: data is spread over zones.
	Zone string
	// Name of this node for people.
	Name string
	// Peer and Gossip are the addresses to listen on for other nodes, host:port.
	Peer, Gossip string
	// Advertise is the host by which other nodes reach this one.
	Advertise string
	// RepairAfter is how long a drive may be down before its data is rebuilt on others; 0 leaves it to the cluster's settings.
	RepairAfter time.Duration
	// ReadCache is the memory in bytes for blocks that are read from other nodes again and again; 0: none.
	ReadCache int64
	// ReadCacheIsDefault allows the server to reduce ReadCache to fit the memory limit of its cgroup.
	ReadCacheIsDefault bool
}

// Enabled reports whether this process is one of several.
func (n *Network) Enabled() bool { return len(n.Join) > 0 || n.Expect > 0 }

// Vault is a KMS outside the cluster.
type Vault struct {
	vault.Config
	// Key is the master key where a request names none.
	Key string
}
