package wire

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"holdfast/internal/id"
	"holdfast/meta/replica"
)

// fakePeers is a Peers that signals a single change.
type fakePeers struct {
	nopPeers
	nodes   []Node
	changed chan struct{}
	done    atomic.Bool // set before changed is closed
}

func (p *fakePeers) Nodes() []Node { return p.nodes }

func (p *fakePeers) Changed() <-chan struct{} {
	if p.done.Load() {
		return nil
	}
	return p.changed
}

// emptyHost is a Host with no replicas.
type emptyHost struct{ Host }

func (emptyHost) Groups() uint32                      { return 3 }
func (emptyHost) LeaderChanged() <-chan struct{}      { return nil }
func (emptyHost) LeaderHint(uint32) (id.Drive, bool)  { return id.Drive{}, false }
func (emptyHost) IsLeader(uint32) bool                { return false }
func (emptyHost) LeaderState(uint32) (uint64, uint64) { return 0, 0 }
func (emptyHost) SetRemoteTerm(uint32, uint64)        {}

func (emptyHost) IsolatedReplicas(context.Context) []replica.IsolatedReplica { return nil }

func TestLeadersOnDeadNodesAreInvalidated(t *testing.T) {
	synctest.Test(t, testLeadersOnDeadNodesAreInvalidated)
}

func testLeadersOnDeadNodesAreInvalidated(t *testing.T) {
	peers := &fakePeers{
		nodes:   []Node{{Address: "a", Alive: true}, {Address: "b", Alive: false}},
		changed: make(chan struct{}),
	}
	r, err := NewRouter(Config{Dialer: nopDialer{}, Peers: peers}, emptyHost{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for g, address := range []string{"a", "b", "gone"} {
		r.routes[g].leader.Store(&leader{address: address, confirmed: true})
		r.clientFor(address)
	}
	synctest.Wait()
	changed := r.LeaderChanged()
	peers.done.Store(true)
	close(peers.changed)
	<-changed
	if r.routes[0].leader.Load() == nil || r.routes[1].leader.Load() != nil || r.routes[2].leader.Load() != nil {
		t.Error("the wrong leaders were invalidated")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.clients) != 2 || r.clients["gone"] != nil {
		t.Errorf("%d clients remain, want 2", len(r.clients))
	}
}

func TestLeaderHintOverridesFollowerHint(t *testing.T) {
	r, err := NewRouter(Config{Dialer: nopDialer{}, Peers: driveAddressPeers{}}, emptyHost{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	at := func(g int) string {
		if l := r.routes[g].leader.Load(); l != nil {
			return l.address
		}
		return ""
	}
	heard := func(drive byte) hint { return hint{kind: hintFollower, drive: id.Drive{drive}} }
	leads := func(drive byte, term uint64) hint {
		return hint{kind: hintLeader, drive: id.Drive{drive}, leaderState: leaderState{term, 10 * term}}
	}
	r.applyHints("a", []hint{heard('b'), leads('a', 3), {}})
	if at(0) != "b" || at(1) != "a" || at(2) != "" {
		t.Errorf("%q %q %q", at(0), at(1), at(2))
	}
	r.applyHints("c", []hint{leads('c', 3), heard('b'), heard('a')})
	if at(0) != "c" || at(1) != "a" || at(2) != "a" {
		t.Errorf("%q %q %q", at(0), at(1), at(2))
	}
	r.applyHints("d", []hint{leads('d', 2), leads('d', 4), {}}) // of two leaders, the higher term wins
	if at(0) != "c" || at(1) != "d" || *r.routes[1].committed.Load() != (leaderState{4, 40}) {
		t.Errorf("%q %q, committed %d", at(0), at(1), r.routes[1].committed.Load())
	}
	// After a forced quorum recovery, the committed index can go down. An outcome lookup searches
	// after the index that was committed when the command was sent. If that index were too high,
	// the lookup would miss the command and it would be sent twice.
	lower := leads('d', 5)
	lower.leaderState.committed = 7
	r.applyHints("d", []hint{{}, lower, {}})
	if _, lost := r.bindToTerm(r.clientFor("d"), request{op: opPropose, group: 1}); lost.Term != 5 || lost.After != 7 {
		t.Errorf("outcome lookup would start after index %d in term %d", lost.After, lost.Term)
	}
	r.applyHints("d", []hint{heard('b'), {}, {}}) // d is no longer the leader
	if at(0) != "c" || at(1) != "" {
		t.Errorf("%q %q %q", at(0), at(1), at(2))
	}
}

// Nodes that an operator marked as lost may come back together and elect their own leader.
func TestRemovedNodeIsTrustedOnlyAsLatestLeader(t *testing.T) {
	nodes := []Node{{Address: "a", Alive: true}, {Address: "x", Alive: true, Removed: true}, {Address: "y", Alive: true, Removed: true}}
	r, err := NewRouter(Config{Dialer: nopDialer{}, Peers: driveAddressPeers{nodes: nodes}}, emptyHost{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	leads := func(term uint64) []hint { return []hint{{kind: hintLeader, leaderState: leaderState{term, 1}}} }
	r.applyHints("a", leads(9))
	r.applyHints("a", []hint{{}}) // an election
	r.applyHints("y", []hint{{kind: hintFollower, drive: id.Drive{'x'}}})
	if l := r.routes[0].leader.Load(); l != nil {
		t.Fatalf("a removed node's hint set the leader to %+v", l)
	}
	r.applyHints("x", leads(3))
	if l := r.routes[0].leader.Load(); l != nil {
		t.Fatalf("after term 9, the leader is %+v", l)
	}
	r.applyHints("x", leads(10))
	if l := r.routes[0].leader.Load(); l == nil || l.address != "x" {
		t.Fatalf("a removed node has won the election, and the leader is %+v", l)
	}
}

// termHost records the remote term of group 0.
type termHost struct {
	emptyHost
	term atomic.Uint64
}

func (h *termHost) SetRemoteTerm(group uint32, term uint64) {
	if group == 0 {
		h.term.Store(term)
	}
}

// Otherwise a removed node and the rest of the cluster could each lead a history of their own.
func TestLeaderOnAnyNodeSupersedesLowerTerm(t *testing.T) {
	const term = 1 << 20
	for removed, want := range map[bool]uint64{false: term, true: term} {
		synctest.Test(t, func(t *testing.T) {
			host, nodes := &termHost{}, []Node{{Address: "a", Alive: true, Removed: removed}}
			r, err := NewRouter(Config{Dialer: nopDialer{}, Peers: driveAddressPeers{nodes: nodes}}, host)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			synctest.Wait()
			r.applyHints("a", []hint{{kind: hintLeader, leaderState: leaderState{term, 1}}})
			if got := host.term.Load(); got != want {
				t.Errorf("removed = %v: remote term = %d, want %d", removed, got, want)
			}
		})
	}
}

// driveAddressPeers maps each drive to a node whose address is the first byte of the drive ID.
type driveAddressPeers struct {
	nopPeers
	nodes []Node
}

func (d driveAddressPeers) Nodes() []Node { return d.nodes }

func (driveAddressPeers) NodeAddress(drive id.Drive) (string, bool) { return string(drive[:1]), true }
