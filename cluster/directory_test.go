package cluster

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// newFourNodeCluster registers nodes a to d with one drive each, and returns node a and its drive.
func newFourNodeCluster(t *testing.T) (*testNode, *fakeLocalDrive) {
	t.Helper()
	v, g := newFakeGossip(), newFakeGroup()
	for _, name := range []string{"b", "c", "d"} {
		other := newTestNode(t, newStorageNode(name, "z-"+name), nil, g, newLocalDrive("drive-"+name))
		if _, err := other.membership(newStorageNode(name, "z-"+name), other.localDrives()...).Join(t.Context()); err != nil {
			t.Fatal(err)
		}
		other.stop()
		v.addNode(newStorageNode(name, "z-"+name), driveStatus("drive-"+name))
	}
	mine := newLocalDrive("drive-a")
	r := newTestNode(t, newStorageNode("a", "z-a"), v, g, mine)
	if _, err := r.membership(newStorageNode("a", "z-a"), mine).Join(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := r.WaitLayout(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	advanceTime(5 * time.Second)
	return r, mine
}

// advanceTime advances virtual time by d and waits for all goroutines to block.
func advanceTime(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// waitFor fails the test unless ok returns true within d of virtual time. It returns the elapsed
// time.
func waitFor(t *testing.T, d time.Duration, what string, ok func() bool) time.Duration {
	t.Helper()
	began := time.Now()
	for !ok() {
		if time.Since(began) > d {
			t.Fatalf("%s: not within %s", what, d)
		}
		advanceTime(10 * time.Millisecond)
	}
	return time.Since(began)
}

func TestViewCombinesLayoutAndLiveness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		view := r.View()
		if view.Cluster != clusterID("C") || view.Scheme.K != 2 || len(view.Nodes) != 4 || len(view.Drives) != 4 {
			t.Fatalf("%+v", view)
		}
		for i, name := range []string{"a", "b", "c", "d"} {
			n, d := view.Nodes[i], view.Drives[i]
			if n.ID != nodeID(name) || !n.Alive || n.Local != (name == "a") || !n.Storage || n.Zone != "z-"+name || n.PeerAddress != name+":9001" {
				t.Errorf("node %s: %+v", name, n)
			}
			if d.ID != driveID("drive-"+name) || d.Node != n.ID || !d.Alive || d.Local != n.Local || d.Zone != n.Zone || d.CapacityBytes != 100 || d.Status.FreeBytes != 50 {
				t.Errorf("drive of %s: %+v", name, d)
			}
			address, ok := r.NodeAddress(d.ID)
			if ok == n.Local || ok && address != name+":9001" {
				t.Errorf("the address for the drive of %s is %q", name, address)
			}
			way, ok := r.routes.Drive(d.ID)
			if f, remote := way.(*fakeRemoteDrive); !ok || remote == n.Local || remote && f.address != name+":9001" || way.Status().Out {
				t.Errorf("the route to the drive of %s is %v", name, way)
			}
		}
		if len(r.Nodes()) != 3 {
			t.Errorf("peers: %v", r.Nodes())
		}
		chosen, spares := Placer{Directory: r.Directory}.Place(id.Data{1}, 4)
		if len(spares) != 0 || !slices.Equal(sortedIDs(chosen), []id.Drive{driveID("drive-a"), driveID("drive-b"), driveID("drive-c"), driveID("drive-d")}) {
			t.Errorf("placed on %v, spares %v", chosen, spares)
		}
	})
}

func TestPlacementSkipsDeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		changed := r.Changed()
		r.gossip.kill(nodeID("c"))
		select {
		case <-changed:
		case <-time.After(600 * time.Millisecond):
			t.Fatal("no change was signaled")
		}
		synctest.Wait()
		if d := r.driveView(t, "drive-c"); d.Alive || time.Since(d.Since) != 0 || d.Status.FreeBytes != 50 || d.State != metapb.Drive_ACTIVE {
			t.Fatalf("%+v", d)
		}
		chosen, spares := Placer{Directory: r.Directory}.Place(id.Data{1}, 4)
		if chosen[3] != (id.Drive{}) || slices.Contains(chosen, driveID("drive-c")) || len(spares) != 0 {
			t.Fatalf("placed on %v, spares %v", chosen, spares)
		}
		way, ok := r.routes.Drive(driveID("drive-c"))
		if !ok || !way.Status().Out {
			t.Fatal("the route to a dead node's drive is not marked offline")
		}
		advanceTime(time.Minute)
		since := r.driveView(t, "drive-c").Since
		if time.Since(since) != time.Minute {
			t.Fatalf("dead since %s ago", time.Since(since))
		}
		// The node comes back with a different address.
		n := newStorageNode("c", "z-c")
		n.PeerAddress = "elsewhere:1"
		r.gossip.addNode(n, driveStatus("drive-c"))
		synctest.Wait()
		if d := r.driveView(t, "drive-c"); !d.Alive || time.Since(d.Since) != 0 {
			t.Fatalf("%+v", d)
		}
		way, _ = r.routes.Drive(driveID("drive-c"))
		if address, _ := r.NodeAddress(driveID("drive-c")); address != "elsewhere:1" || way.(*fakeRemoteDrive).address != address || way.Status().Out {
			t.Fatalf("got address %q and route %v", address, way)
		}
	})
}

// TestHungNodeIsMarkedDead covers a node that responds to gossip but not to polls.
func TestHungNodeIsMarkedDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.hung = true })
		took := waitFor(t, 5*time.Second, "b is not alive", func() bool { return !r.nodeView(t, "b").Alive })
		if took < pollRetryDelay {
			t.Errorf("the node was marked dead after a single failed poll (%s)", took)
		}
		if d := r.driveView(t, "drive-b"); d.Alive || !r.driveView(t, "drive-c").Alive {
			t.Errorf("%+v", d)
		}
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.hung = false })
		waitFor(t, 4*time.Second, "b is alive again", func() bool { return r.nodeView(t, "b").Alive && r.driveView(t, "drive-b").Alive })
	})
}

// TestGossipAloneDoesNotMarkNodeDead covers lost gossip packets on an otherwise healthy network.
func TestGossipAloneDoesNotMarkNodeDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		changed := r.Changed()
		r.gossip.update(func() {
			for n, m := range r.gossip.members {
				m.Alive = false
				r.gossip.members[n] = m
			}
		})
		advanceTime(time.Minute)
		select {
		case <-changed:
			t.Errorf("%+v", r.View().Nodes)
		default:
		}
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.hung = true })
		waitFor(t, 5*time.Second, "b is not alive", func() bool { return !r.nodeView(t, "b").Alive && !r.driveView(t, "drive-b").Alive })
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.hung = false })
		waitFor(t, deadPollInterval+3*time.Second, "b is alive again", func() bool { return r.nodeView(t, "b").Alive && r.driveView(t, "drive-b").Alive })
		// A node that announces its shutdown is marked dead even though it still responds.
		r.gossip.update(func() {
			m := r.gossip.members[nodeID("c")]
			m.Left, m.Since = true, time.Now()
			r.gossip.members[m.ID] = m
		})
		synctest.Wait()
		if r.nodeView(t, "c").Alive || r.driveView(t, "drive-c").Alive {
			t.Error("a leaving node is still considered alive")
		}
		advanceTime(5 * time.Second)
		if r.nodeView(t, "c").Alive {
			t.Error("a leaving node is still considered alive")
		}
	})
}

func TestSingleFailedPollIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		changed := r.Changed()
		for range 5 {
			r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.hung = true })
			began := r.gossip.pollCount()
			for r.gossip.pollCount() < began+3 { // wait until each node has been polled once; b's poll hangs
				advanceTime(time.Millisecond)
			}
			advanceTime(900 * time.Millisecond)
			r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.hung = false })
			advanceTime(3 * time.Second)
		}
		select {
		case <-changed:
			t.Error("the view changed")
		default:
		}
	})
}

func TestOfflineOrMissingDriveIsNotAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, mine := newFourNodeCluster(t)
		defer r.stop()
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.drives[0].Out, h.drives[0].Reason = true, "broken" })
		r.gossip.updatePeer("c:9001", func(h *fakePeer) { h.drives = nil })
		r.gossip.updatePeer("d:9001", func(h *fakePeer) { h.drives[0].ReadOnly = true })
		advanceTime(2 * time.Second)
		b, c, d := r.driveView(t, "drive-b"), r.driveView(t, "drive-c"), r.driveView(t, "drive-d")
		if b.Alive || b.Status.Reason != "broken" || c.Alive || !d.Alive || !d.Status.ReadOnly {
			t.Fatalf("b: %+v\nc: %+v\nd: %+v", b, c, d)
		}
		p := Placer{Directory: r.Directory}
		if chosen, _ := p.Place(id.Data{1}, 2); chosen[0] != driveID("drive-a") || chosen[1] != (id.Drive{}) {
			t.Fatalf("placed on %v", chosen)
		}
		if !p.Full() {
			t.Error("a full drive is not noticed")
		}
		// Local drive failures take effect without a poll.
		mine.set(func(s *node.Status) { s.Out = true })
		if chosen, _ := p.Place(id.Data{1}, 1); chosen[0] != (id.Drive{}) {
			t.Fatalf("placed on %v", chosen)
		}
	})
}

// TestStaleOfflineReasonIsCleared checks that a drive's failure reason is cleared when its node
// restarts without the drive.
func TestStaleOfflineReasonIsCleared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.drives[0].Out, h.drives[0].Reason = true, "broken" })
		advanceTime(3 * time.Second)
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.drives = nil })
		advanceTime(3 * time.Second)
		if b := r.driveView(t, "drive-b"); b.Alive || b.Status.Out || b.Status.Reason != "" || b.Status.TotalBytes != 100 {
			t.Errorf("%+v", b)
		}
	})
}

func TestPlacementSkipsDrainingDrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, mine := newFourNodeCluster(t)
		defer r.stop()
		b := driveID("drive-b")
		r.group.put(t, &metapb.PutDrive{Drive: &metapb.Drive{Id: b[:], State: metapb.Drive_DRAINING}, StateOnly: true})
		for _, name := range []string{"a", "c"} {
			n := nodeID(name)
			if _, err := r.group.Apply(t.Context(), 0, &metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{
				Node: &metapb.Node{Id: n[:], State: metapb.Node_DRAINING}, StateOnly: true}}}); err != nil {
				t.Fatal(err)
			}
		}
		advanceTime(1100 * time.Millisecond)
		p := Placer{Directory: r.Directory}
		for _, out := range []bool{false, true, false} { // a local status change must not override draining
			advanceTime(5 * time.Second)
			mine.set(func(s *node.Status) { s.Out = out })
			if chosen, _ := p.Place(id.Data{1}, 2); chosen[0] != driveID("drive-d") || chosen[1] != (id.Drive{}) {
				t.Fatalf("placed on %v", chosen)
			}
		}
		if d := r.driveView(t, "drive-b"); !d.Alive || d.State != metapb.Drive_DRAINING {
			t.Fatalf("%+v", d)
		}
		if len(r.View().Candidates()) != 4 {
			t.Fatal("a draining drive is missing from the candidates")
		}
	})
}

// TestLayoutChangeIsSeenWithinInterval also checks that a change notification takes effect
// immediately.
func TestLayoutChangeIsSeenWithinInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		b := driveID("drive-b")
		set := func(state metapb.Drive_State) uint64 {
			r.group.put(t, &metapb.PutDrive{Drive: &metapb.Drive{Id: b[:], State: state}, StateOnly: true})
			return r.group.index
		}
		set(metapb.Drive_DRAINING)
		waitFor(t, 5100*time.Millisecond, "the state is seen", func() bool { return r.driveView(t, "drive-b").State == metapb.Drive_DRAINING })
		asked := r.group.queryCount()
		advanceTime(time.Minute)
		if n := r.group.queryCount() - asked; n > 13 {
			t.Errorf("%d queries in a minute", n)
		}
		version := set(metapb.Drive_ACTIVE)
		began := time.Now()
		r.NotifyLayoutChanged()
		if err := r.WaitLayout(t.Context(), version); err != nil || time.Since(began) > 2*minWatchInterval {
			t.Errorf("a nudged change took %s: %v", time.Since(began), err)
		}
		if r.gossip.notificationCount() == 0 {
			t.Error("the other nodes were not notified")
		}
		r.group.setDown(true)
		set(metapb.Drive_DRAINING)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if err := r.WaitLayout(ctx, r.group.index); err == nil || ctx.Err() != nil {
			t.Errorf("WaitLayout = %v while the system group was down, want its own timeout", err)
		}
		r.group.setDown(false)
		waitFor(t, 5100*time.Millisecond, "the state is seen", func() bool { return r.driveView(t, "drive-b").State == metapb.Drive_DRAINING })
	})
}

// TestRoutesWorkWithoutLayout checks that routes exist before the layout is read. The system group
// needs them to elect a leader.
func TestRoutesWorkWithoutLayout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, g := newFakeGossip(), newFakeGroup()
		g.down = true
		r := newTestNode(t, newStorageNode("a", ""), v, g, newLocalDrive("drive-a"))
		defer r.stop()
		v.addNode(newStorageNode("b", ""), driveStatus("drive-b"), driveStatus("drive-b2"))
		front := newStorageNode("f", "")
		front.Storage = false
		v.addNode(front)
		synctest.Wait()
		if address, ok := r.NodeAddress(driveID("drive-b2")); !ok || address != "b:9001" {
			t.Fatalf("address = %q", address)
		}
		if _, ok := r.routes.Drive(driveID("drive-b2")); !ok || len(r.Nodes()) != 1 || !r.Nodes()[0].Alive {
			t.Fatalf("no route; peers: %v", r.Nodes())
		}
		if len(r.View().Nodes) != 3 || len(r.View().Drives) != 0 {
			t.Fatalf("%+v", r.View())
		}
		v.kill(front.ID)
		synctest.Wait()
		if len(r.View().Nodes) != 2 { // a node that is not in the layout is listed only while alive
			t.Fatalf("%+v", r.View().Nodes)
		}
	})
}

// TestSingleProcessDoesNotPoll checks that single-process mode does not poll other nodes listed in
// the layout.
func TestSingleProcessDoesNotPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		r.stop()
		alone := newTestNode(t, newStorageNode("a", "z-a"), nil, r.group, r.localDrives()...)
		defer alone.stop()
		advanceTime(10 * time.Second)
		if d := alone.driveView(t, "drive-b"); d.Alive || !alone.driveView(t, "drive-a").Alive {
			t.Fatalf("%+v", d)
		}
	})
}

// TestMovedDriveIsRoutedToNewNode checks that a node's drive report overrides the layout.
func TestMovedDriveIsRoutedToNewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		r.gossip.kill(nodeID("b"))
		r.gossip.addNode(newStorageNode("c", "z-c"), driveStatus("drive-c"), driveStatus("drive-b"))
		advanceTime(3 * time.Second)
		d := r.driveView(t, "drive-b")
		if address, _ := r.NodeAddress(d.ID); d.Node != nodeID("c") || d.Zone != "z-c" || !d.Alive || address != "c:9001" {
			t.Fatalf("%+v at %q", d, address)
		}
	})
}

// TestFreeSpaceUpdateDoesNotSignalChange checks that waiters are not woken by every poll.
func TestFreeSpaceUpdateDoesNotSignalChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, mine := newFourNodeCluster(t)
		defer r.stop()
		changed := r.Changed()
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.drives[0].FreeBytes = 7 })
		mine.set(func(s *node.Status) { s.FreeBytes = 8 })
		advanceTime(5 * time.Second)
		if r.driveView(t, "drive-b").Status.FreeBytes != 7 || r.driveView(t, "drive-a").Status.FreeBytes != 8 {
			t.Error("free space is not kept up to date")
		}
		if way, _ := r.routes.Drive(driveID("drive-b")); way.Status().FreeBytes != 7 {
			t.Error("the route has stale free space")
		}
		select {
		case <-changed:
			t.Error("free space counts as a change")
		default:
		}
	})
}

// TestCandidatesDoesNotAllocate guards a call that every Put makes.
func TestCandidatesDoesNotAllocate(t *testing.T) {
	g := newFakeGroup()
	mine := []node.Drive{newLocalDrive("drive-a"), newLocalDrive("drive-b"), newLocalDrive("drive-c")}
	r := newTestNode(t, newStorageNode("a", ""), nil, g, mine...)
	defer r.stop()
	if _, err := r.membership(newStorageNode("a", ""), mine...).Join(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := r.WaitLayout(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	if n := testing.AllocsPerRun(100, func() { r.candidates() }); n > 0 {
		t.Errorf("%v allocations for the candidates", n)
	}
}

func TestClocksReportsReachableNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newFourNodeCluster(t)
		defer r.stop()
		r.gossip.updatePeer("b:9001", func(h *fakePeer) { h.clockSkew = time.Hour })
		r.gossip.kill(nodeID("d"))
		advanceTime(time.Minute)
		var ahead []time.Duration
		for _, c := range r.Clocks() {
			ahead = append(ahead, time.Until(c))
		}
		slices.Sort(ahead)
		if !slices.Equal(ahead, []time.Duration{0, time.Hour}) {
			t.Errorf("the clocks of the others are ahead by %v", ahead)
		}
	})
}
