package cluster

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/gossip"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/proto/metapb"
)

// newMembership returns a Membership without a Directory.
func newMembership(g *fakeGroup, self gossip.Node, drives ...node.Drive) Membership {
	return Membership{Metadata: g, Drives: client.NewDrives(drives...), Cluster: clusterID("C"), Node: self,
		Scheme: erasure.Scheme{K: 2, M: 2}, Now: func() time.Time { return time.UnixMilli(1000) }, Logger: slog.New(slog.DiscardHandler)}
}

func mustJoin(t *testing.T, m Membership) JoinResult {
	t.Helper()
	st, err := m.Join(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// withPath sets the drive's path and returns the drive.
func withPath(l *fakeLocalDrive, path string) *fakeLocalDrive {
	l.set(func(s *node.Status) { s.Path = path })
	return l
}

func TestJoinRegistersNodeAndDrivesOnce(t *testing.T) {
	g := newFakeGroup()
	m := newMembership(g, newStorageNode("a", "z"), newLocalDrive("one"), newLocalDrive("two"))
	st := mustJoin(t, m)
	if st.Scheme.K != 2 || len(st.Lost)+len(st.Absent) != 0 {
		t.Fatalf("%+v", st)
	}
	n := nodeID("a")
	rec := g.drive(t, driveID("one"))
	if rec.Path != "/one" || string(rec.Node) != string(n[:]) || rec.Zone != "z" || rec.CapacityBytes != 100 || rec.SinceMs != 1000 || rec.State != metapb.Drive_ACTIVE {
		t.Fatalf("%v", rec)
	}
	index := g.index
	again := mustJoin(t, m)
	if g.index != index {
		t.Errorf("a second start wrote %d commands", g.index-index)
	}
	// Callers wait for this version before writing, so it must include the drives.
	if st.Version != index || again.Version != index {
		t.Errorf("layout version = %d, then %d after a restart; want %d", st.Version, again.Version, index)
	}
	other := newMembership(g, newStorageNode("b", "z"), newLocalDrive("three"))
	other.Cluster = clusterID("D")
	if _, err := other.Join(t.Context()); !kind.Is(err, kind.Corrupt) || !strings.Contains(err.Error(), clusterID("C").String()) {
		t.Errorf("a node of another cluster: %v", err)
	}
}

// TestDriveReplacementIsPerNode checks that replacing a drive does not affect a drive with the same
// path on another node.
func TestDriveReplacementIsPerNode(t *testing.T) {
	g := newFakeGroup()
	mustJoin(t, newMembership(g, newStorageNode("a", ""), withPath(newLocalDrive("a1"), "/d1"), withPath(newLocalDrive("a2"), "/d2")))
	mustJoin(t, newMembership(g, newStorageNode("b", ""), withPath(newLocalDrive("b1"), "/d1"), withPath(newLocalDrive("b2"), "/d2")))
	st := mustJoin(t, newMembership(g, newStorageNode("b", ""), withPath(newLocalDrive("b3"), "/d1/")))
	if !slices.Equal(st.Lost, []id.Drive{driveID("b1")}) || !slices.Equal(st.Absent, []id.Drive{driveID("b2")}) {
		t.Fatalf("%+v", st)
	}
	for name, want := range map[string]metapb.Drive_State{"a1": metapb.Drive_ACTIVE, "a2": metapb.Drive_ACTIVE, "b1": metapb.Drive_GONE, "b2": metapb.Drive_ACTIVE, "b3": metapb.Drive_ACTIVE} {
		if rec := g.drive(t, driveID(name)); rec.State != want {
			t.Errorf("%s is %s", name, rec.State)
		}
	}
	if rec := g.drive(t, driveID("b1")); rec.Path != "/d1" || rec.CapacityBytes != 100 {
		t.Errorf("a lost drive's record was emptied: %v", rec)
	}
}

// TestFrontNodeRestartRemovesOldRecord covers a front node, which gets a new ID on every start.
func TestFrontNodeRestartRemovesOldRecord(t *testing.T) {
	g := newFakeGroup()
	for _, name := range []string{"first", "second", "elsewhere"} {
		n := newStorageNode(name, "")
		if n.Storage = false; name != "elsewhere" {
			n.PeerAddress = "front:9001"
		}
		mustJoin(t, newMembership(g, n))
	}
	if names := nodeNames(t, g); !slices.Equal(names, []string{"elsewhere", "second"}) {
		t.Errorf("nodes = %q", names)
	}
}

// TestLeaveRemovesOnlyFrontNodes checks that a stopped front node is removed from the layout.
// Otherwise every bucket change would wait for its cache to expire.
func TestLeaveRemovesOnlyFrontNodes(t *testing.T) {
	g := newFakeGroup()
	front := newStorageNode("front", "")
	front.Storage = false
	for _, n := range []gossip.Node{front, newStorageNode("storage", "")} {
		m := newMembership(g, n)
		mustJoin(t, m)
		if err := m.Leave(t.Context()); err != nil {
			t.Error(err)
		}
	}
	if names := nodeNames(t, g); !slices.Equal(names, []string{"storage"}) {
		t.Errorf("nodes = %q", names)
	}
}

// nodeNames returns the sorted names of the nodes in the layout.
func nodeNames(t *testing.T, g *fakeGroup) (names []string) {
	t.Helper()
	a, err := g.Query(t.Context(), 0, &metapb.Query{Op: &metapb.Query_ListNodes{ListNodes: &metapb.ListNodes{}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range a.Nodes {
		names = append(names, n.Name)
	}
	slices.Sort(names)
	return names
}

// TestJoinWithoutNodeID checks compatibility with records that older releases wrote in
// single-process mode.
func TestJoinWithoutNodeID(t *testing.T) {
	g := newFakeGroup()
	old := driveID("old")
	g.put(t, &metapb.PutDrive{Drive: &metapb.Drive{Id: old[:], Path: "/d1"}})
	st := mustJoin(t, newMembership(g, gossip.Node{}, withPath(newLocalDrive("new"), "/d1"), withPath(newLocalDrive("same"), "/d2")))
	if !slices.Equal(st.Lost, []id.Drive{old}) || len(g.drive(t, driveID("new")).Node) != 0 {
		t.Fatalf("%+v", st)
	}
}

func TestMovedDriveKeepsItsState(t *testing.T) {
	g := newFakeGroup()
	d := driveID("one")
	mustJoin(t, newMembership(g, newStorageNode("a", "za"), newLocalDrive("one")))
	g.put(t, &metapb.PutDrive{Drive: &metapb.Drive{Id: d[:], State: metapb.Drive_DRAINING}, StateOnly: true})
	mustJoin(t, newMembership(g, newStorageNode("b", "zb"), newLocalDrive("one")))
	b := nodeID("b")
	if rec := g.drive(t, d); string(rec.Node) != string(b[:]) || rec.Zone != "zb" || rec.State != metapb.Drive_DRAINING {
		t.Fatalf("%v", rec)
	}
	if st := mustJoin(t, newMembership(g, newStorageNode("a", "za"), newLocalDrive("two"))); len(st.Absent)+len(st.Lost) != 0 {
		t.Fatalf("the previous node reports the moved drive as missing: %+v", st)
	}
}

// TestJoinPreservesConcurrentUpdate drains a drive while its node is starting.
func TestJoinPreservesConcurrentUpdate(t *testing.T) {
	g := newFakeGroup()
	d := driveID("one")
	mustJoin(t, newMembership(g, newStorageNode("a", "za"), newLocalDrive("one")))
	moved := newMembership(g, newStorageNode("a", "za"), withPath(newLocalDrive("one"), "/elsewhere"))
	g.before = func(*metapb.Command) {
		g.put(t, &metapb.PutDrive{Drive: &metapb.Drive{Id: d[:], State: metapb.Drive_DRAINING}, StateOnly: true})
	}
	mustJoin(t, moved)
	if rec := g.drive(t, d); rec.State != metapb.Drive_DRAINING || rec.Path != "/elsewhere" {
		t.Fatalf("%v", rec)
	}
}

// TestJoinDoesNotReactivateRemovedDrive checks that a restart does not undo an operator's removal
// of a drive or node.
func TestJoinDoesNotReactivateRemovedDrive(t *testing.T) {
	g := newFakeGroup()
	d, n := driveID("one"), nodeID("a")
	m := newMembership(g, newStorageNode("a", ""), newLocalDrive("one"))
	mustJoin(t, m)
	g.put(t, &metapb.PutDrive{Drive: &metapb.Drive{Id: d[:], State: metapb.Drive_GONE, Removed: true}, StateOnly: true})
	if _, err := g.Apply(t.Context(), 0, &metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{
		Node: &metapb.Node{Id: n[:], State: metapb.Node_GONE, Removed: true}, StateOnly: true}}}); err != nil {
		t.Fatal(err)
	}
	if st := mustJoin(t, m); !slices.Equal(st.Removed, []id.Drive{d}) || g.drive(t, d).State != metapb.Drive_GONE {
		t.Fatalf("%+v %v", st, g.drive(t, d))
	}
	a, _ := g.Query(t.Context(), 0, &metapb.Query{Op: &metapb.Query_ListNodes{ListNodes: &metapb.ListNodes{}}})
	if a.Nodes[0].State != metapb.Node_GONE || a.Nodes[0].Name != "a" {
		t.Fatalf("%v", a.Nodes)
	}
}

// TestLostDriveReregistersAutomatically covers a node that recovers from a hang without restarting.
func TestLostDriveReregistersAutomatically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, mine := newFourNodeCluster(t)
		defer r.stop()
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.membership(newStorageNode("a", "z-a"), mine).KeepRegistered(ctx)
		}()
		defer func() { stop(); <-done }()
		d := mine.Status().ID
		for _, out := range []bool{true, false} {
			mine.set(func(s *node.Status) { s.Out = out })
			advanceTime(5 * time.Second)
			g := r.group
			g.put(t, &metapb.PutDrive{Drive: &metapb.Drive{Id: d[:], State: metapb.Drive_GONE}, StateOnly: true})
			advanceTime(10 * time.Second)
			want := metapb.Drive_ACTIVE
			if out { // a drive that really failed stays lost
				want = metapb.Drive_GONE
			}
			if rec := g.drive(t, d); rec.State != want {
				t.Fatalf("out %v: the drive is %s", out, rec.State)
			}
		}
	})
}

// TestCopiedDriveIsRejected checks that two nodes cannot use the same drive ID, because both copies
// would vote in Raft.
func TestCopiedDriveIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, mine := newFourNodeCluster(t)
		defer r.stop()
		copied := newLocalDrive("drive-b")
		_, err := r.membership(newStorageNode("a", "z-a"), mine, copied).Join(t.Context())
		if err == nil || !strings.Contains(err.Error(), nodeID("b").String()) {
			t.Fatal(err)
		}
		r.gossip.kill(nodeID("b")) // with b dead, the drive counts as moved
		advanceTime(time.Second)
		if _, err := r.membership(newStorageNode("a", "z-a"), mine, copied).Join(t.Context()); err != nil {
			t.Fatal(err)
		}
	})
}

func TestStandaloneServerRejectsTheDrivesOfOneClusterNode(t *testing.T) {
	g := newFakeGroup()
	a, b := withPath(newLocalDrive("a1"), "/d1"), withPath(newLocalDrive("b1"), "/d1")
	mustJoin(t, newMembership(g, gossip.Node{}, a))
	mustJoin(t, newMembership(g, newStorageNode("a", ""), a))
	mustJoin(t, newMembership(g, newStorageNode("b", ""), b))
	if _, err := newMembership(g, gossip.Node{}, a).Join(t.Context()); err == nil || !strings.Contains(err.Error(), "--join") {
		t.Errorf("Join = %v, want an error that mentions --join", err)
	}
	if rec := g.drive(t, driveID("b1")); rec.State != metapb.Drive_ACTIVE {
		t.Errorf("the drive of the other node is %s", rec.State)
	}
	mustJoin(t, newMembership(g, gossip.Node{}, a, withPath(b, "/d2"))) // all drives were moved to one machine
}
