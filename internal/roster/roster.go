package roster

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"holdfast/internal/kind"
)

const (
	// maxHolders is the maximum number of storage nodes in a roster, including removed nodes.
	maxHolders = 4096
	// maxPeers is the maximum number of tracked processes that have no open connection.
	maxPeers = 4096
	// reportTTL is how long a rejection is reported. A running peer retries more often.
	reportTTL = 30 * time.Second
	// unrelatedGracePeriod is how long an unrelated peer is not reported. Nodes that start
	// concurrently can be unrelated until they have reached their --join addresses.
	unrelatedGracePeriod = 30 * time.Second
)

// Config configures a Roster.
type Config struct {
	// Self is the local process.
	Self Process
	// IsJoinAddress reports whether the operator has specified address as a node of this cluster.
	IsJoinAddress func(address string) bool
	// GreetJoinList, if not nil, connects to the --join addresses until one of them is admitted. It must
	// have a timeout.
	GreetJoinList func(ctx context.Context)
	// Probe returns the greeting of the process at address. It must have a timeout.
	Probe  func(ctx context.Context, address string) (Greeting, error)
	Logger *slog.Logger
}

func (c *Config) validate() error {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return kind.Require("roster", c, "Self.ID", "Self.Node", "IsJoinAddress", "Probe")
}

// Conn is a connection to a peer. Its Done channel is closed when the connection is.
type Conn interface {
	Close() error
	Done() <-chan struct{}
}

// Roster tracks the processes that belong to the running cluster. It is safe for concurrent use.
type Roster struct {
	cfg     Config
	started time.Time
	probes  singleflight.Group
	probe   func(address string) (Greeting, error)
	cancel  context.CancelFunc

	mu         sync.Mutex
	ready      bool
	withdrawn  error
	holders    map[string]Process    // by node ID; includes the local process if it has drives
	peers      map[string]*peerState // by process ID
	dialing    []string              // see Greeting.Dialing
	reconnects uint64
}

// peerState holds the results of the connections to one process.
type peerState struct {
	lastUsed    time.Time
	conns       []Conn
	admitted    bool
	lostConn    bool               // the oldest connection was closed since the last one was admitted
	sources     map[string]*source // by IP address
	failedProbe time.Time
	excluded    error // the process is rejected for as long as it runs

	firstRejected, lastRejected time.Time
	report                      string // see Roster.Rejected
}

// New returns a Roster that contains only the local process.
func New(cfg Config) (*Roster, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &Roster{cfg: cfg, started: time.Now(), cancel: cancel, holders: map[string]Process{}, peers: map[string]*peerState{}}
	r.probe = func(address string) (Greeting, error) { return cfg.Probe(ctx, address) }
	if cfg.Self.Storage {
		r.holders[cfg.Self.Node] = cfg.Self
	}
	return r, nil
}

// Close aborts the probes in flight.
func (r *Roster) Close() { r.cancel() }

// SetReady records that the local process has registered with a metadata quorum. A ready process
// withdraws only if a peer has replaced it.
func (r *Roster) SetReady() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ready = true
}

// Withdrawn returns an error if the local process has withdrawn because it is a copy.
func (r *Roster) Withdrawn() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.withdrawn
}

// Greeting returns the greeting of the local process.
func (r *Roster) Greeting(cluster string) Greeting {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Greeting{
		Self: r.cfg.Self, Cluster: cluster, Started: r.started, Ready: r.ready, Withdrawn: r.withdrawn != nil,
		Holders: slices.Collect(maps.Values(r.holders)), Dialing: slices.Clone(r.dialing),
	}
}

// StartDial returns the nonce for an outbound handshake, and a function to call when it has ended.
func (r *Roster) StartDial() (nonce string, done func()) {
	nonce = rand.Text()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dialing = append(r.dialing, nonce)
	return nonce, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.dialing = slices.DeleteFunc(r.dialing, func(other string) bool { return other == nonce })
	}
}

// Reconnects returns the number of times that a running peer has connected again after losing its
// oldest connection. That also happens after the local process was reverted to a memory snapshot.
func (r *Roster) Reconnects() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reconnects
}

// HasPeers reports whether the roster lists another storage node.
func (r *Roster) HasPeers() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.holders) > 1 || len(r.holders) == 1 && !r.cfg.Self.Storage
}

// Introduces reports whether dialing address introduces the peer that responded there.
func (r *Roster) Introduces(address string, peer Process) bool {
	r.mu.Lock()
	restarted := peer.Address == address && r.holders[peer.Node].Address == address
	r.mu.Unlock()
	return restarted || r.cfg.IsJoinAddress(address)
}

// Contains reports whether the process currently represents the node in this cluster.
func (r *Roster) Contains(node, process string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if holder, ok := r.holders[node]; ok {
		return holder.ID == process
	}
	return r.peers[process] != nil && r.peers[process].admitted
}

// Rejected describes the copies that have recently tried to connect to the local process.
func (r *Roster) Rejected() (reports []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.peers {
		if p.report != "" && time.Since(p.lastRejected) < reportTTL {
			reports = append(reports, p.report)
		}
	}
	slices.Sort(reports)
	return slices.Compact(reports)
}

// peer returns the state of a process, creating it if necessary. r.mu must be held.
func (r *Roster) peer(process string) *peerState {
	if r.peers[process] == nil {
		if len(r.peers) >= maxPeers {
			r.evictOldestPeer()
		}
		r.peers[process] = &peerState{}
	}
	p := r.peers[process]
	p.lastUsed = time.Now()
	return p
}

func (r *Roster) evictOldestPeer() {
	oldest := ""
	for process, p := range r.peers {
		if len(p.conns) == 0 && (oldest == "" || p.lastUsed.Before(r.peers[oldest].lastUsed)) {
			oldest = process
		}
	}
	delete(r.peers, oldest)
}

// add records an admitted connection, and merges the peer's roster. Only a process itself can
// replace a holder, because the peer's other entries may be stale. r.mu must be held.
func (r *Roster) add(h Handshake, conn Conn) {
	peer := h.Peer
	for _, p := range peer.Holders {
		old, known := r.holders[p.Node]
		if known && p.ID == peer.Self.ID && p.ID != old.ID {
			r.peer(old.ID).disconnect()
			r.holders[p.Node] = p
		} else if !known && len(r.holders) < maxHolders {
			r.holders[p.Node] = p
		}
	}
	for _, p := range r.peers {
		p.lostConn = p.lostConn || len(p.conns) > 0 && isClosed(p.conns[0])
		p.conns = slices.DeleteFunc(p.conns, isClosed)
	}
	p := r.peer(peer.Self.ID)
	if p.lostConn {
		r.reconnects++
	}
	if p.admitted, p.lostConn = true, false; !h.Own.GreetOnly && !peer.GreetOnly {
		p.conns = append(p.conns, conn)
	}
	p.failedProbe, p.lastRejected, p.report = time.Time{}, time.Time{}, ""
}

func (p *peerState) disconnect() {
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.conns, p.admitted = nil, false
}

func isClosed(c Conn) bool {
	select {
	case <-c.Done():
		return true
	default:
		return false
	}
}
