package wire

import (
	"sync/atomic"
	"testing"

	"holdfast/internal/id"
)

// fakePeers is a Peers that signals a single change.
type someNodes struct {
	nopPeers
	nodes   []Node
	changed chan struct{}
	asked   atomic.Bool
}

func (s *someNodes) Nodes() []Node { return s.nodes }

func (s *someNodes) Changed() <-chan struct{} {
	if s.asked.Swap(true) {
		return nil
	}
	return s.changed
}

// emptyHost is a Host with no replicas.
type quietHost struct{ Host }

func (quietHost) Groups() uint32                     { return 3 }
func (quietHost) Changed() <-chan struct{}           { return nil }
func (quietHost) LeaderHint(uint32) (id.Drive, bool) { return id.Drive{}, false }
func (quietHost) Leads(uint32) bool                  { return false }
func (quietHost) Led(uint32) (uint64, uint64)        { return 0, 0 }

func TestLeadersOnNodesThatAreNotAliveAreForgotten(t *testing.T) {
	peers := &someNodes{
		nodes:   []Node{{Address: "a", Alive: true}, {Address: "b", Alive: false}},
		changed: make(chan struct{}),
	}
	r, err := NewRouter(Config{Dialer: nopDialer{}, Peers: peers}, quietHost{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for g, address := range []string{"a", "b", "gone"} {
		r.seats[g].leader.Store(&leader{address: address, sure: true})
		r.caller(address)
	}
	changed := r.Changed()
	close(peers.changed)
	<-changed
	if r.seats[0].leader.Load() == nil || r.seats[1].leader.Load() != nil || r.seats[2].leader.Load() != nil {
		t.Error("the wrong leaders were invalidated")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.callers) != 2 || r.callers["gone"] != nil {
		t.Errorf("%d clients remain, want 2", len(r.callers))
	}
}

func TestWhatANodeSaysOfItselfCountsMoreThanWhatOthersHeard(t *testing.T) {
	r, err := NewRouter(Config{Dialer: nopDialer{}, Peers: drivesAt{}}, quietHost{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	at := func(g int) string {
		if l := r.seats[g].leader.Load(); l != nil {
			return l.address
		}
		return ""
	}
	heard := func(drive byte) hint { return hint{known: hintHeard, drive: id.Drive{drive}} }
	leads := func(drive byte, term uint64) hint {
		return hint{known: hintLeads, drive: id.Drive{drive}, led: post{term, 10 * term}}
	}
	r.takeHints("a", []hint{heard('b'), leads('a', 3), {}})
	if at(0) != "b" || at(1) != "a" || at(2) != "" {
		t.Errorf("%q %q %q", at(0), at(1), at(2))
	}
	r.takeHints("c", []hint{leads('c', 3), heard('b'), heard('a')})
	if at(0) != "c" || at(1) != "a" || at(2) != "a" {
		t.Errorf("%q %q %q", at(0), at(1), at(2))
	}
	r.takeHints("d", []hint{leads('d', 2), leads('d', 4), {}}) // of two leaders, the higher term wins
	if at(0) != "c" || at(1) != "d" || *r.seats[1].committed.Load() != (post{4, 40}) {
		t.Errorf("%q %q, committed %d", at(0), at(1), r.seats[1].committed.Load())
	}
	// After a forced quorum recovery, the committed index can go down. An outcome lookup searches
	// after the index that was committed when the command was sent. If that index were too high,
	// the lookup would miss the command and it would be sent twice.
	lower := leads('d', 5)
	lower.led.committed = 7
	r.takeHints("d", []hint{{}, lower, {}})
	if _, lost := r.bind(r.caller("d"), request{op: opPropose, group: 1}); lost.Term != 5 || lost.After != 7 {
		t.Errorf("outcome lookup would start after index %d in term %d", lost.After, lost.Term)
	}
	r.takeHints("d", []hint{heard('b'), {}, {}}) // d is no longer the leader
	if at(0) != "c" || at(1) != "" {
		t.Errorf("%q %q %q", at(0), at(1), at(2))
	}
}

// Nodes that an operator marked as lost may come back together and elect their own leader.
func TestARemovedNodeIsBelievedOnlyAsTheNewestLeader(t *testing.T) {
	nodes := []Node{{Address: "a", Alive: true}, {Address: "x", Alive: true, Removed: true}, {Address: "y", Alive: true, Removed: true}}
	r, err := NewRouter(Config{Dialer: nopDialer{}, Peers: drivesAt{nodes: nodes}}, quietHost{})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	leads := func(term uint64) []hint { return []hint{{known: hintLeads, led: post{term, 1}}} }
	r.takeHints("a", leads(9))
	r.takeHints("a", []hint{{}}) // an election
	r.takeHints("y", []hint{{known: hintHeard, drive: id.Drive{'x'}}})
	if l := r.seats[0].leader.Load(); l != nil {
		t.Fatalf("a removed node's hint set the leader to %+v", l)
	}
	r.takeHints("x", leads(3))
	if l := r.seats[0].leader.Load(); l != nil {
		t.Fatalf("after term 9, the leader is %+v", l)
	}
	r.takeHints("x", leads(10))
	if l := r.seats[0].leader.Load(); l == nil || l.address != "x" {
		t.Fatalf("a removed node has won the election, and the leader is %+v", l)
	}
}

// driveAddressPeers maps each drive to a node whose address is the first byte of the drive ID.
type drivesAt struct {
	nopPeers
	nodes []Node
}

func (d drivesAt) Nodes() []Node { return d.nodes }

func (drivesAt) NodeOf(drive id.Drive) (string, bool) { return string(drive[:1]), true }
