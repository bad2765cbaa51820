package gossip

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"holdfast/internal/id"
)

// Gossip is the local node's gossip endpoint. It is safe for concurrent use.
type Gossip struct {
	cfg        Config
	name       string // member name of this incarnation
	list       *memberlist.Memberlist
	keys       *memberlist.Keyring
	broadcasts memberlist.TransmitLimitedQueue
	logLimiter logLimiter
	stop       context.CancelFunc
	done       chan struct{}
	aliveCount atomic.Int64 // atomic because memberlist reads it while holding its locks

	startGreeting func(*incarnation) // runs awaitAdmission until stop is called

	mu             sync.Mutex
	self           Node
	leaving        bool
	incarnations   map[string]*incarnation
	changed        chan struct{}
	recentMessages [maxRecentMessages]string
	nextRecent     int
	layoutSeq      uint64
	streaks        map[id.Node]streak
	retired        map[string]time.Time // expiry times of old keys that are still accepted
}

// incarnation is one run of a node's process.
type incarnation struct {
	Member
	process  string // empty if the release has no rosters
	greeting bool   // awaitAdmission is running
}

// maxRecentMessages is the number of recent layout notifications to cache. The cache prevents a
// notification from being relayed twice.
const maxRecentMessages = 64

// Start starts gossiping. It joins the seeds in the background.
func Start(cfg Config) (*Gossip, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if _, err := cfg.Self.encode(); err != nil {
		return nil, err
	}
	keys, err := newKeyring(cfg.Secrets)
	if err != nil {
		return nil, err
	}
	process := rand.Text()
	if cfg.Admission != nil {
		process = cfg.Admission.Process()
	}
	g := &Gossip{cfg: cfg, self: cfg.Self, name: hex.EncodeToString(cfg.Self.ID[:]) + "-" + process,
		keys: keys, incarnations: map[string]*incarnation{}, streaks: map[id.Node]streak{}, changed: make(chan struct{}), done: make(chan struct{})}
	g.logLimiter.last = map[string]time.Time{}
	options := cfg.memberlistConfig(g.name, keys)
	options.LogOutput = &logAdapter{g: g}
	options.Delegate, options.Events, options.Merge, options.Alive = (*delegate)(g), (*events)(g), (*delegate)(g), (*delegate)(g)
	if options.Transport = cfg.Transport; options.Transport == nil {
		if err := configureAddresses(options, cfg.Listen, cfg.Advertise); err != nil {
			return nil, err
		}
		if options.Transport, err = listen(options); err != nil {
			return nil, fmt.Errorf("gossip: listen on %s: %w", cfg.Listen, err)
		}
	}
	options.Transport = newLimitedTransport(options.Transport, g.logDroppedStream)
	g.broadcasts = memberlist.TransmitLimitedQueue{NumNodes: func() int { return int(g.aliveCount.Load()) }, RetransmitMult: options.RetransmitMult}
	ctx, cancel := context.WithCancel(context.Background())
	g.stop = cancel
	g.startGreeting = func(s *incarnation) { go g.awaitAdmission(ctx, s, s.PeerAddress) }
	if g.list, err = memberlist.Create(options); err != nil {
		cancel()
		return nil, errors.Join(fmt.Errorf("gossip: listen on %s: %w", cfg.Listen, err), options.Transport.Shutdown())
	}
	go g.joinLoop(ctx)
	return g, nil
}

// configureAddresses sets the bind and advertise addresses in cfg. It resolves host names, because
// memberlist requires IP addresses.
func configureAddresses(cfg *memberlist.Config, listen, advertise string) error {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return fmt.Errorf("gossip: invalid listen address: %w", err)
	}
	if cfg.BindPort, err = strconv.Atoi(port); err != nil {
		return fmt.Errorf("gossip: invalid port in %s: %w", listen, err)
	}
	cfg.BindAddr, cfg.AdvertisePort = "0.0.0.0", cfg.BindPort
	if host != "" {
		if cfg.BindAddr, err = resolveHost(host); err != nil {
			return err
		}
	}
	if advertise == "" {
		return nil
	}
	if host, port, err = net.SplitHostPort(advertise); err != nil {
		return fmt.Errorf("gossip: invalid advertise address: %w", err)
	}
	if cfg.AdvertisePort, err = strconv.Atoi(port); err != nil {
		return fmt.Errorf("gossip: invalid port in %s: %w", advertise, err)
	}
	cfg.AdvertiseAddr, err = resolveHost(host)
	return err
}

// resolveHost resolves host, which must be a name of this machine, to an IP address.
func resolveHost(host string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err != nil || len(ips) == 0 {
		return "", fmt.Errorf("gossip: resolve %s: %w", host, err)
	}
	// Prefer IPv4, because other nodes may not have IPv6 connectivity.
	slices.SortStableFunc(ips, func(a, b net.IP) int { return cmp.Compare(len(a.To4()), len(b.To4())) * -1 })
	return ips[0].String(), nil
}

// Address returns this node's advertised gossip address as host:port.
func (g *Gossip) Address() string { return g.list.LocalNode().Address() }

// Members returns one entry for each other node, including dead nodes.
func (g *Gossip) Members() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []Member
	for _, s := range g.currentIncarnations() {
		all = append(all, s.Member)
	}
	return all
}

// currentIncarnations returns the incarnation that represents each other node. g.mu must be held.
func (g *Gossip) currentIncarnations() map[id.Node]*incarnation {
	best := map[id.Node]*incarnation{}
	for _, s := range g.incarnations {
		if old := best[s.ID]; s.ID != g.self.ID && g.isAdmitted(s) && (old == nil || s.supersedes(old)) {
			best[s.ID] = s
		}
	}
	return best
}

// Changed returns a channel that is closed when the result of Members changes, or when a node
// announces a change to the layout.
func (g *Gossip) Changed() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed
}

// signalChange wakes all goroutines that are waiting on Changed. g.mu must be held.
func (g *Gossip) signalChange() {
	close(g.changed)
	g.changed = make(chan struct{})
}

// Update replaces the metadata that this node advertises. The node ID and cluster ID cannot change.
func (g *Gossip) Update(self Node) error {
	if self.ID != g.cfg.Self.ID || self.Cluster != g.cfg.Self.Cluster {
		return errors.New("gossip: cannot change the node ID or cluster ID")
	}
	if _, err := self.encode(); err != nil {
		return err
	}
	g.mu.Lock()
	g.self = self
	g.mu.Unlock()
	if err := g.list.UpdateNode(time.Second); err != nil {
		g.cfg.Logger.Debug("node metadata update has not reached any peer yet", "error", err)
	}
	return nil
}

// leaveTimeout is how long Leave waits for each of its two broadcasts. It is long enough to send a
// message to a single peer five times.
const leaveTimeout = 500 * time.Millisecond

// Leave announces that this node is shutting down, so that peers do not have to detect its failure.
// It first sets a flag in the node's metadata, because memberlist does not report whether a node
// left or died.
func (g *Gossip) Leave() error {
	g.stop()
	<-g.done
	g.mu.Lock()
	again := g.leaving
	g.leaving = true
	g.mu.Unlock()
	if again {
		return nil
	}
	if err := g.list.UpdateNode(leaveTimeout); err != nil {
		g.cfg.Logger.Debug("cannot finish announcing that this node is leaving", "error", err)
	}
	if err := g.list.Leave(leaveTimeout); err != nil { // timed out before all retransmissions were sent
		g.cfg.Logger.Debug("cannot finish broadcasting the leave message", "error", err)
	}
	return nil
}

// Close stops gossiping. Unless Leave was called first, the other nodes will eventually mark this
// node as dead.
func (g *Gossip) Close() error {
	g.stop()
	<-g.done
	return g.list.Shutdown()
}
