package formation

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/proto/formpb"
)

// Participant runs the formation protocol on one node. Once the cluster exists, the Participant
// reports the cluster ID to joining nodes. It is safe for concurrent use.
type Participant struct {
	cfg  Config
	wake chan struct{} // capacity 1; signals a phase change

	mu            sync.Mutex
	saved         *formpb.Saved // mirrors the state on stable storage
	member        id.Cluster
	peers         map[id.Node]*peerState
	addresses     map[string]*addressState
	joinAddresses []string  // the --join addresses and the addresses they resolve to
	resolvedAt    time.Time // when joinAddresses was last resolved
	// verdicts holds the status of the accepted plan as reported by each peer. It includes only
	// reports that were received after this node accepted the plan.
	verdicts     map[id.Node]formpb.Hello_Verdict
	acceptedAt   time.Time // when the plan was accepted
	notBefore    time.Time // earliest time at which this node may propose a plan
	lastEligible string    // IDs of the eligible nodes in the previous round
	loggedAt     time.Time
	lastLogged   string
}

// peerState holds the latest Hello from a node and the time it arrived.
type peerState struct {
	hello      *formpb.Hello
	receivedAt time.Time
}

// addressState holds the result of the last call to an address.
type addressState struct {
	err  error
	self bool // the address belongs to this node
	node id.Node
	// gossipAddress is the node's gossip address. nextRefresh is when to query the node for its
	// gossip address again.
	gossipAddress string
	nextRefresh   time.Time
}

// New returns a Participant that resumes from the saved state. The Participant can respond to
// requests immediately, but sends none until Run is called.
func New(cfg Config) (*Participant, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	f := &Participant{cfg: cfg, wake: make(chan struct{}, 1), saved: &formpb.Saved{}, member: cfg.Cluster,
		peers: map[id.Node]*peerState{}, addresses: map[string]*addressState{}, verdicts: map[id.Node]formpb.Hello_Verdict{}}
	f.setJoinAddresses(cfg.Join)
	if cfg.Store == nil {
		return f, nil
	}
	saved, err := cfg.Store.Load()
	if err != nil {
		return nil, err
	}
	if saved != nil {
		f.saved = saved
	}
	return f, f.resume()
}

// resume restores the in-memory state from the saved plan.
func (pa *Participant) resume() error {
	p := pa.saved.Plan
	if p == nil {
		return nil
	}
	plan, err := parsePlan(p)
	if err != nil {
		return fmt.Errorf("formation: invalid saved plan: %w", err)
	}
	if pa.saved.Phase == formpb.Phase_COMMITTED && plan.Cluster == pa.member {
		pa.member = id.Cluster{} // the drives are formatted, but MarkJoined was not called
	}
	pa.acceptedAt = time.Now()
	for _, n := range p.Nodes {
		pa.addAddress(n.Info.GetPeerAddress())
	}
	return nil
}

// addAddress adds an address to the set of addresses that this node contacts. pa.mu must be held,
// except during construction.
func (pa *Participant) addAddress(address string) {
	if address == "" || address == pa.cfg.Self.PeerAddress || len(pa.addresses) >= maxAddresses || len(address) > 261 {
		return
	}
	if pa.addresses[address] == nil {
		pa.addresses[address] = &addressState{}
	}
}

// resolveJoinAddresses resolves the host names in --join again, unless they were resolved recently.
// The lookups are rate-limited because package gossip calls Seeds frequently.
func (pa *Participant) resolveJoinAddresses(ctx context.Context) {
	pa.mu.Lock()
	recent := time.Since(pa.resolvedAt) < seedRetryInterval
	pa.mu.Unlock()
	if recent {
		return
	}
	all := slices.Clone(pa.cfg.Join)
	if pa.cfg.Resolve != nil {
		for _, a := range pa.cfg.Join {
			if behind := pa.cfg.Resolve(ctx, a); len(behind) > 1 {
				all = append(all, behind...)
			}
		}
	}
	pa.mu.Lock()
	defer pa.mu.Unlock()
	pa.resolvedAt = time.Now()
	pa.setJoinAddresses(all)
}

// setJoinAddresses replaces the set of --join addresses. pa.mu must be held, except during
// construction.
func (pa *Participant) setJoinAddresses(addresses []string) {
	for _, a := range pa.joinAddresses {
		if !slices.Contains(addresses, a) {
			delete(pa.addresses, a)
		}
	}
	for _, a := range addresses {
		pa.addAddress(a)
	}
	pa.joinAddresses = addresses
}

// unreachableAddresses returns the --join addresses for which the most recent RPC failed. pa.mu
// must be held.
func (pa *Participant) unreachableAddresses() (addresses []string) {
	for _, a := range pa.joinAddresses {
		if t := pa.addresses[a]; t != nil && t.err != nil {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// phase returns this node's protocol phase. pa.mu must be held.
func (pa *Participant) phase() formpb.Phase {
	if !pa.member.IsZero() {
		return formpb.Phase_MEMBER
	}
	if pa.saved.Phase == formpb.Phase_MEMBER { // the saved state is stale: the drives no longer belong to that cluster
		return formpb.Phase_IDLE
	}
	return pa.saved.Phase
}

// buildHello returns a Hello that describes this node's current state. pa.mu must be held.
func (pa *Participant) buildHello() *formpb.Hello {
	s := pa.cfg.Self
	h := &formpb.Hello{
		Self:   &formpb.Info{Id: s.ID[:], Name: s.Name, Zone: s.Zone, PeerAddress: s.PeerAddress, GossipAddress: s.GossipAddress, S3Address: s.S3Address, Paths: s.Paths},
		Expect: uint32(pa.cfg.Expect), K: uint32(pa.cfg.Scheme.K), M: uint32(pa.cfg.Scheme.M), Phase: pa.phase(),
	}
	switch h.Phase {
	case formpb.Phase_MEMBER:
		h.Cluster = pa.member[:]
	case formpb.Phase_ACCEPTED, formpb.Phase_COMMITTED:
		h.PlanId, h.Cluster = pa.saved.Plan.Id, pa.saved.Plan.Cluster
	}
	for a := range pa.addresses {
		h.Known = append(h.Known, a)
	}
	slices.Sort(h.Known)
	return h
}

// planVerdict returns this node's view of a plan that a peer has accepted. The result is committed,
// pending or unknown. pa.mu must be held.
func (pa *Participant) planVerdict(planID, cluster []byte) formpb.Hello_Verdict {
	phase := pa.phase()
	switch {
	case len(planID) == 0:
		return formpb.Hello_UNASKED
	case phase == formpb.Phase_MEMBER && bytes.Equal(pa.member[:], cluster):
		return formpb.Hello_HOLDS
	case phase != formpb.Phase_ACCEPTED && phase != formpb.Phase_COMMITTED, !bytes.Equal(pa.saved.Plan.Id, planID):
		return formpb.Hello_UNKNOWN
	case phase == formpb.Phase_COMMITTED:
		return formpb.Hello_HOLDS
	}
	return formpb.Hello_PENDING
}

// recordHello validates and stores a peer's Hello, and returns the peer's ID. pa.mu must be held.
func (pa *Participant) recordHello(h *formpb.Hello) (id.Node, error) {
	n, err := id.FromBytes[id.Node](h.GetSelf().GetId())
	if err != nil || len(h.Self.Paths) > maxPaths || len(h.Known) > maxAddresses {
		return n, fmt.Errorf("formation: invalid Hello message")
	}
	if n == pa.cfg.Self.ID {
		return n, nil
	}
	if pa.peers[n] == nil && len(pa.peers) >= maxAddresses {
		return n, fmt.Errorf("formation: too many nodes (maximum %d)", maxAddresses)
	}
	pa.peers[n] = &peerState{hello: h, receivedAt: time.Now()}
	pa.addAddress(h.Self.PeerAddress)
	// a node that already belongs to a cluster does not need to discover more peers
	if pa.phase() != formpb.Phase_MEMBER {
		for _, a := range h.Known {
			pa.addAddress(a)
		}
	}
	return n, nil
}

// savePhase durably stores the phase and the plan. pa.mu must be held.
func (pa *Participant) savePhase(phase formpb.Phase, plan *formpb.Plan) error {
	next := &formpb.Saved{Sequence: pa.saved.Sequence + 1, Phase: phase, Plan: plan}
	if err := pa.cfg.Store.Save(proto.CloneOf(next)); err != nil {
		return fmt.Errorf("formation: save plan: %w", err)
	}
	pa.saved = next
	if phase == formpb.Phase_ACCEPTED {
		pa.acceptedAt = time.Now()
		clear(pa.verdicts)
	}
	wait.Signal(pa.wake)
	return nil
}

// MarkJoined records that this node belongs to the cluster. It should be called once the drives are
// formatted and their Raft groups have started. From then on, the node reports the cluster ID to
// joining nodes, and skips formation when it restarts.
func (pa *Participant) MarkJoined(cluster id.Cluster) error {
	pa.mu.Lock()
	defer pa.mu.Unlock()
	if pa.saved.Phase == formpb.Phase_COMMITTED {
		if err := pa.savePhase(formpb.Phase_MEMBER, nil); err != nil {
			return err
		}
	}
	pa.member = cluster
	return nil
}

func nodeName(info *formpb.Info) string {
	name := info.GetName()
	if name == "" {
		name = fmt.Sprintf("%x", info.GetId())
	}
	return fmt.Sprintf("%s (%s)", name, info.GetPeerAddress())
}
