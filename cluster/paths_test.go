package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/gossip"
	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/wait"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/proto/metapb"
)

// mesh connects the Directories of nodes a, b and c through links that can have faults.
type mesh struct {
	group *fakeGroup
	nodes map[string]*meshNode

	mu sync.Mutex
	// faults is keyed by direction, as in "ab". Besides a LinkFault, a value can be "new", which
	// rejects only new connections.
	faults   map[string]LinkFault
	delay    time.Duration // of every poll
	noRelays bool
}

type meshNode struct {
	*Directory
	*fakeGossip
	mesh   *mesh
	name   string
	stop   func()
	paths  map[string]rpc.Path // guarded by mesh.mu, like redial
	redial map[string]bool
}

func newMesh(t *testing.T) *mesh {
	m := &mesh{group: newFakeGroup(), nodes: map[string]*meshNode{}, faults: map[string]LinkFault{}}
	names := []string{"a", "b", "c"}
	for _, name := range names {
		n := &meshNode{fakeGossip: newFakeGossip(), mesh: m, name: name, paths: map[string]rpc.Path{}, redial: map[string]bool{}}
		for _, other := range names {
			if other != name {
				n.addNode(newStorageNode(other, ""))
			}
		}
		var err error
		n.Directory, err = NewDirectory(DirectoryConfig{
			Self: newStorageNode(name, ""), Routes: client.NewDrives(), Gossip: meshGossip{n.fakeGossip, n}, Paths: n, Poll: n.pollPeer,
			Remote: func(address string, d id.Drive) RemoteDrive {
				return &fakeRemoteDrive{address: address, status: node.Status{ID: d}}
			},
		}, newLocalDrive("drive-"+name))
		if err != nil {
			t.Fatal(err)
		}
		m.nodes[name] = n
	}
	for name, n := range m.nodes {
		membership := (&testNode{Directory: n.Directory, group: m.group}).membership(newStorageNode(name, ""), n.localDrives()...)
		if _, err := membership.Join(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		n.stop = cancel
		go n.Run(ctx, m.group)
		go membership.KeepRegistered(ctx)
	}
	advanceTime(20 * time.Second)
	return m
}

func (m *mesh) set(fault LinkFault, directions ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range directions {
		m.faults[d] = fault
	}
}

// passes reports whether a connection works. m.mu must be held.
func (m *mesh) passes(from, to string, path rpc.Path, isNew bool) bool {
	if path.Relay != "" {
		return !m.noRelays && m.passes(from, path.Relay[:1], rpc.Path{}, isNew) && m.passes(path.Relay[:1], to, rpc.Path{}, isNew)
	}
	out, back := m.faults[from+to], m.faults[to+from]
	return out != LosesAll && back != LosesAll && out != LosesTCP && (out != "new" || !isNew) &&
		(path.Small || out != LosesLargePackets && back != LosesLargePackets)
}

func (n *meshNode) call(ctx context.Context, address string, path rpc.Path, isNew bool) error {
	n.mesh.mu.Lock()
	delay := n.mesh.delay
	if !n.mesh.passes(n.name, address[:1], path, isNew) {
		delay = time.Hour
	}
	n.mesh.mu.Unlock()
	return wait.Sleep(ctx, delay)
}

func (n *meshNode) pollPeer(ctx context.Context, address string) (client.Report, error) {
	n.mesh.mu.Lock()
	path, isNew := n.paths[address], n.redial[address]
	n.mesh.mu.Unlock()
	if err := n.call(ctx, address, path, isNew); err != nil {
		return client.Report{}, err
	}
	peer := n.mesh.nodes[address[:1]]
	return client.Report{Drives: []node.Status{driveStatus("drive-" + peer.name)}, Links: peer.ExchangeLinks(n.Links())}, nil
}

func (n *meshNode) Probe(ctx context.Context, address string, path rpc.Path) error {
	return n.call(ctx, address, path, true)
}

func (n *meshNode) SetPath(address string, path rpc.Path) {
	n.mesh.mu.Lock()
	defer n.mesh.mu.Unlock()
	n.paths[address] = path
}

func (n *meshNode) Redial(address string) {
	n.mesh.mu.Lock()
	defer n.mesh.mu.Unlock()
	n.redial[address] = true
}

type meshGossip struct {
	*fakeGossip
	node *meshNode
}

func (g meshGossip) SendBeacons() {
	m := g.node.mesh
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, peer := range m.nodes {
		if f := m.faults[g.node.name+name]; peer != g.node && f != LosesAll && f != LosesUDP {
			peer.fakeGossip.mu.Lock()
			member := peer.members[nodeID(g.node.name)]
			member.LastBeacon = time.Now()
			peer.members[member.ID] = member
			peer.fakeGossip.mu.Unlock()
		}
	}
}

// describe returns the node's broken links, followed by the drives that it cannot use.
func (n *meshNode) describe() string {
	var all []string
	for _, l := range n.View().Links {
		all = append(all, strings.TrimRight(fmt.Sprintf("%c%c:%s:%c", l.From[0], l.To[0], l.Fault, l.Relay[0]), ":\x00"))
	}
	return strings.Join(append(all, n.deadDrives()...), " ")
}

func (n *meshNode) deadDrives() (dead []string) {
	for _, d := range n.View().Drives {
		if !d.Alive {
			dead = append(dead, d.Status.Path)
		}
	}
	return dead
}

func (m *mesh) want(t *testing.T, want string, on ...string) {
	t.Helper()
	for name, n := range m.nodes {
		if got := n.describe(); got != want && (len(on) == 0 || slices.Contains(on, name)) {
			t.Errorf("node %s has the view %q, want %q", name, got, want)
		}
	}
}

func TestBrokenLinksAreAvoidedAndNamedOnAllNodes(t *testing.T) {
	for _, c := range []struct {
		fault      LinkFault
		directions string
		want       string
	}{
		{LosesAll, "ab ba", "ab:all:c ba:all:c"},
		{LosesAll, "ab", "ab:all:c"},
		{LosesTCP, "ab", "ab:tcp:c"},
		{LosesUDP, "ba", "ba:udp"},
		{LosesLargePackets, "ab ac", "ab:large-packets ac:large-packets ba:large-packets ca:large-packets"},
		{LosesLargePackets, "ab", "ab:large-packets ba:large-packets"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMesh(t)
			m.want(t, "")
			m.set(c.fault, strings.Fields(c.directions)...)
			advanceTime(6 * time.Second)
			for range 30 {
				for name, n := range m.nodes {
					if dead := n.deadDrives(); dead != nil {
						t.Fatalf("%+v: node %s cannot use %v", c, name, dead)
					}
				}
				advanceTime(time.Second)
			}
			m.want(t, c.want)
			m.set("", strings.Fields(c.directions)...)
			advanceTime(stablePeriod + 10*time.Second)
			m.want(t, "")
		})
	}
}

func TestFlappingLinkStaysUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		for range 10 {
			m.set(LosesTCP, "ab")
			advanceTime(8 * time.Second)
			m.set("", "ab")
			advanceTime(15 * time.Second)
			m.want(t, "ab:unstable:c")
		}
	})
}

func TestShortOutagesOfOneLinkLeadToRelay(t *testing.T) {
	for directions, want := range map[string]string{"ab ba": "ab:unstable:c ba:unstable:c", "ab ba cb bc": ""} {
		synctest.Test(t, func(t *testing.T) {
			m := newMesh(t)
			advanceTime(stablePeriod)
			time.Sleep(wait.NextTick(pollInterval) - time.Second/4)
			for range 6 {
				m.set(LosesTCP, strings.Fields(directions)...)
				advanceTime(time.Second)
				m.set("", strings.Fields(directions)...)
				advanceTime(3 * time.Second)
			}
			m.want(t, want)
		})
	}
}

func TestRestartedNodeIsNotBlamedForMissingBeacons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		a := m.nodes["a"]
		advanceTime(time.Second / 2)
		a.update(func() {
			a.members[nodeID("c")] = gossip.Member{Node: newStorageNode("c", ""), Alive: true, Since: time.Now()}
		})
		synctest.Wait()
		m.want(t, "", "a")
	})
}

func TestStoppedOrSlowNodeHasNoBrokenLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		watch := func(when string) {
			for range 60 {
				advanceTime(time.Second / 2)
				if v := m.nodes["a"].View(); len(v.Links) > 0 || v.ShutOut || v.MissedNodes > 0 {
					t.Fatalf("%s: %+v", when, v)
				}
			}
		}
		m.mu.Lock()
		m.delay = 2 * pollTimeout
		m.mu.Unlock()
		watch("slow nodes")
		m.mu.Lock()
		m.delay = 0
		m.mu.Unlock()
		advanceTime(2 * pollInterval)
		for _, n := range []*meshNode{m.nodes["a"], m.nodes["b"]} {
			n.update(func() {
				n.members[nodeID("c")] = gossip.Member{Node: newStorageNode("c", ""), Left: true, Since: time.Now()}
			})
		}
		m.set(LosesTCP, "ac", "bc")
		watch("a slow shutdown")
		m.nodes["c"].stop()
		m.set(LosesAll, "ca", "cb")
		watch("a stopped node")
	})
}

func TestNodeWithoutAnyPathMissesPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMesh(t)
		m.mu.Lock()
		m.noRelays = true
		m.mu.Unlock()
		m.set(LosesAll, "ab", "ba")
		advanceTime(15 * time.Second)
		for name, want := range map[string]int{"a": 1, "b": 1, "c": 0} {
			if got := m.nodes[name].View().MissedNodes; got != want {
				t.Errorf("node %s misses %d nodes, want %d", name, got, want)
			}
		}
	})
}

// A drive that registered again while no peer can reach it would alternate between lost and active.
func TestNodeBehindFirewallDoesNotRegisterAgain(t *testing.T) {
	for _, fault := range []LinkFault{LosesTCP, "new"} {
		synctest.Test(t, func(t *testing.T) {
			m := newMesh(t)
			m.set(fault, "ac", "bc")
			m.nodes["a"].ReportFailure("c:9001") // a transfer needs a new connection
			m.nodes["b"].ReportFailure("c:9001")
			advanceTime(25 * time.Second)
			m.want(t, "ac:tcp bc:tcp /drive-c")
			drive := driveID("drive-c")
			m.group.put(t, &metapb.PutDrive{Drive: &metapb.Drive{Id: drive[:], State: metapb.Drive_GONE}, StateOnly: true})
			advanceTime(time.Minute)
			if state := m.group.drive(t, drive).State; state != metapb.Drive_GONE || !m.nodes["c"].View().ShutOut {
				t.Errorf("%s: the drive is %v", fault, state)
			}
			m.nodes["b"].stop()
			go m.nodes["b"].Run(t.Context(), m.group)
			advanceTime(time.Minute)
			if m.group.drive(t, drive).State != metapb.Drive_GONE {
				t.Errorf("%s: the restart of a peer brings the drive back", fault)
			}
			m.set("", "ac", "bc")
			advanceTime(15 * time.Second)
			if m.want(t, ""); m.group.drive(t, drive).State != metapb.Drive_ACTIVE {
				t.Errorf("%s: the drive does not return", fault)
			}
		})
	}
}

func TestPlacementAvoidsFailedDrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		placer, failed := Placer{Directory: newMesh(t).nodes["a"].Directory}, driveID("drive-b")
		if _, chosen, spares := placer.PlaceAvoiding(id.Data{1}, 1<<20, []id.Drive{failed}); slices.Contains(append(chosen, spares...), failed) {
			t.Errorf("chose %v and %v", chosen, spares)
		}
		if chosen, _ := placer.Place(id.Data{1}, 3); !slices.Contains(chosen, failed) {
			t.Error("other writes avoid the drive too")
		}
	})
}
