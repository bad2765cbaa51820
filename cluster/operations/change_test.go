package operations

import (
	"strings"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

func TestDrainDriveRejectedWithTooFewDrives(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1})
	_, err := w.newOperator(nil).DrainDrive(t.Context(), driveID(1, 0).String())
	wantRejection(t, err, CodeTooFewDrives)
	for _, number := range []string{"2+2 needs 4", "there are 4 now, and only 3 would remain"} {
		if !strings.Contains(err.Error(), number) {
			t.Errorf("%q does not contain %q", err, number)
		}
	}
	if s, _ := w.driveState(driveID(1, 0)); s != metapb.Drive_ACTIVE {
		t.Errorf("drive state after a rejected drain is %s", s)
	}
}

func TestDrainRejectedWithTooFewDrivesForReplicas(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 1, M: 1}, []int{1, 1, 1}) // two shards, three replicas
	_, err := w.newOperator(nil).DrainDrive(t.Context(), driveID(1, 0).String())
	wantRejection(t, err, CodeTooFewDrives)
}

func TestDrainAndUndrainDrive(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	o, d := w.newOperator(nil), driveID(0, 1)
	for _, changed := range []bool{true, false} {
		c, err := o.DrainDrive(t.Context(), "node0:/mnt/b")
		if err != nil || c.Changed != changed || c.State != StateDraining || c.ID != d.String() {
			t.Fatalf("%+v, %v", c, err)
		}
	}
	if s, removed := w.driveState(d); s != metapb.Drive_DRAINING || removed || w.notifications != 1 || w.waited != w.View().Version {
		t.Errorf("%s, removed %v, %d nudges, waited for layout %d", s, removed, w.notifications, w.waited)
	}
	for _, changed := range []bool{true, false} {
		c, err := o.UndrainDrive(t.Context(), d.String())
		if err != nil || c.Changed != changed || c.State != StateActive {
			t.Fatalf("%+v, %v", c, err)
		}
	}
	if s, _ := w.driveState(d); s != metapb.Drive_ACTIVE {
		t.Error(s)
	}
}

func TestDrainRejectedWithoutRebalancer(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{8})
	o := w.newOperator(func(c *Config) { c.Rebalance = nil })
	_, err := o.DrainDrive(t.Context(), driveID(0, 1).String())
	wantRejection(t, err, CodeUnsupported)
	_, err = o.DrainNode(t.Context(), "node0")
	wantRejection(t, err, CodeUnsupported)
}

func TestConcurrentDriveDrainsLeaveEnoughDrives(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	o := w.newOperator(nil)
	other := driveID(0, 1)
	w.before = func(*metapb.Command) { // runs between the check and the commit
		if _, err := o.DrainDrive(t.Context(), other.String()); err != nil {
			t.Errorf("the first of two: %v", err)
		}
	}
	_, err := o.DrainDrive(t.Context(), driveID(1, 0).String())
	wantRejection(t, err, CodeTooFewDrives)
	draining := 0
	for _, d := range w.View().Drives {
		if d.State == metapb.Drive_DRAINING {
			draining++
		}
	}
	if draining != 1 {
		t.Errorf("%d drives are draining, want 1", draining)
	}
}

func TestDrainDetectsConcurrentStateChange(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	o, d := w.newOperator(nil), driveID(1, 0)
	w.before = func(*metapb.Command) { // the drive is marked as lost at the same moment
		if err := o.setDriveState(t.Context(), d, false, metapb.Drive_GONE, metapb.Drive_ACTIVE); err != nil {
			t.Error(err)
		}
	}
	_, err := o.DrainDrive(t.Context(), d.String())
	wantRejection(t, err, CodeGone)
	if s, _ := w.driveState(d); s != metapb.Drive_GONE {
		t.Error(s)
	}
}

func TestRemoveNonEmptyDriveRequiresForce(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	o, d := w.newOperator(nil), driveID(0, 1)
	if _, err := o.DrainDrive(t.Context(), d.String()); err != nil {
		t.Fatal(err)
	}
	w.putObjectOn(d)
	w.removeReplicas(d)
	_, err := o.RemoveDrive(t.Context(), d.String(), false)
	wantRejection(t, err, CodeNotEmpty) // a record references the drive
	w = newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	w.shards = 0
	d = w.status[0].Leader
	_, err = w.newOperator(nil).RemoveDrive(t.Context(), d.String(), false)
	wantRejection(t, err, CodeNotEmpty) // the drive is in use
	if s, _ := w.driveState(d); s != metapb.Drive_ACTIVE {
		t.Error(s)
	}
	o = w.newOperator(nil)
	if _, err := o.DrainDrive(t.Context(), d.String()); err != nil {
		t.Fatal(err)
	}
	_, err = o.RemoveDrive(t.Context(), d.String(), false)
	wantRejection(t, err, CodeNotEmpty) // the drive holds a replica
	w.removeReplicas(d)
	if _, err := o.RemoveDrive(t.Context(), d.String(), false); err != nil {
		t.Error(err)
	}
}

func TestRemoveRejectedWhenGroupIsUnavailable(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	o, d := w.newOperator(nil), driveID(0, 1)
	if _, err := o.DrainDrive(t.Context(), d.String()); err != nil {
		t.Fatal(err)
	}
	w.removeReplicas(d)
	w.status[3] = raftgroup.GroupStatus{Group: 3} // the group's members are unknown
	_, err := o.RemoveDrive(t.Context(), d.String(), false)
	wantRejection(t, err, CodeNotEmpty)
}

func TestRemoveDrainedDrive(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	o, d := w.newOperator(nil), driveID(0, 1)
	w.putObjectOn(driveID(0, 0), driveID(1, 0))
	if _, err := o.DrainDrive(t.Context(), d.String()); err != nil {
		t.Fatal(err)
	}
	w.removeReplicas(d)
	for _, changed := range []bool{true, false} {
		c, err := o.RemoveDrive(t.Context(), d.String(), false)
		if err != nil || c.Changed != changed || c.State != StateRetired {
			t.Fatalf("%+v, %v", c, err)
		}
	}
	if s, removed := w.driveState(d); s != metapb.Drive_RETIRED || !removed {
		t.Errorf("%s, removed %v", s, removed)
	}
	_, err := o.UndrainDrive(t.Context(), d.String())
	wantRejection(t, err, CodeGone)
	if c, err := o.DrainDrive(t.Context(), d.String()); err != nil || c.Changed || c.State != StateRetired {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestForcedRemovalMarksDeadDriveLost(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	o, d := w.newOperator(nil), driveID(0, 1)
	w.kill(d)
	_, err := o.RemoveDrive(t.Context(), d.String(), false)
	wantRejection(t, err, CodeNotEmpty)
	for _, changed := range []bool{true, false} {
		c, err := o.RemoveDrive(t.Context(), d.String(), true)
		if err != nil || c.Changed != changed || c.State != StateGone {
			t.Fatalf("%+v, %v", c, err)
		}
	}
	if s, removed := w.driveState(d); s != metapb.Drive_GONE || !removed {
		t.Errorf("%s, removed %v", s, removed)
	}
}

func TestRemoveLostDrive(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 1, 1, 1})
	o, d := w.newOperator(nil), driveID(0, 1)
	if err := o.setDriveState(t.Context(), d, false, metapb.Drive_GONE); err != nil {
		t.Fatal(err)
	}
	if c, err := o.RemoveDrive(t.Context(), d.String(), false); err != nil || !c.Changed {
		t.Fatalf("%+v, %v", c, err)
	}
	if s, removed := w.driveState(d); s != metapb.Drive_GONE || !removed {
		t.Errorf("%s, removed %v", s, removed)
	}
}

func TestForceDoesNotLoseData(t *testing.T) {
	t.Run("shards", func(t *testing.T) {
		w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{2, 2, 2, 2})
		w.assignReplicas(5)
		w.kill(driveID(1, 0), driveID(2, 0))
		o := w.newOperator(nil)
		if err := o.setDriveState(t.Context(), driveID(1, 0), false, metapb.Drive_GONE); err != nil {
			t.Fatal(err)
		}
		_, err := o.RemoveDrive(t.Context(), driveID(3, 0).String(), true) // a third missing drive
		wantRejection(t, err, CodeWouldLoseData)
		// this drive is already missing
		if _, err := o.RemoveDrive(t.Context(), driveID(2, 0).String(), true); err != nil {
			t.Error(err)
		}
	})
	t.Run("while data waits for repair", func(t *testing.T) {
		w := newFakeCluster(t, erasure.Scheme{K: 3, M: 1}, []int{8})
		k := &fakeWorker{}
		o := w.newOperator(func(c *Config) { c.Repair = k })
		k.stats.Queued = 5
		_, err := o.RemoveDrive(t.Context(), driveID(0, 3).String(), true)
		wantRejection(t, err, CodeWouldLoseData)
		k.stats.Queued = 0
		if _, err := o.RemoveDrive(t.Context(), driveID(0, 3).String(), true); err != nil {
			t.Error(err)
		}
	})
	t.Run("while a node does not say whether data waits", func(t *testing.T) {
		v := newRPCCluster(t, 5)
		drive := func(n int) string { return driveID(n, 0).String() }
		if _, err := v.operators[0].RemoveDrive(t.Context(), drive(1), true); err != nil {
			t.Error(err)
		}
		v.hosts[3].Stop()
		_, err := v.operators[0].RemoveDrive(t.Context(), drive(2), true)
		wantRejection(t, err, CodeWouldLoseData)
	})
	t.Run("of nodes that are all away", func(t *testing.T) {
		w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{4, 4, 4, 4, 4})
		w.assignReplicas(5)
		o := w.newOperator(nil)
		for d := range 4 {
			w.kill(driveID(3, d))
		}
		w.kill(driveID(4, 0), driveID(4, 1))
		_, err := o.RemoveNode(t.Context(), "node3", true)
		wantRejection(t, err, CodeWouldLoseData)
		delete(w.dead, driveID(4, 0))
		delete(w.dead, driveID(4, 1))
		w.assignReplicas(5)
		if _, err := o.RemoveNode(t.Context(), "node3", true); err != nil {
			t.Errorf("one dead node of a cluster that is well: %v", err)
		}
	})
	t.Run("a majority", func(t *testing.T) {
		w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2})
		g := &w.status[2]
		g.Members = g.Members[:3]
		g.Members[1].Lost = true // two of three replicas are healthy
		g.Leader = g.Members[0].Drive
		_, err := w.newOperator(nil).RemoveDrive(t.Context(), g.Members[2].Drive.String(), true)
		wantRejection(t, err, CodeWouldLoseMajority)
	})
	t.Run("too few drives to rebuild on", func(t *testing.T) {
		w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1})
		w.kill(driveID(0, 0))
		_, err := w.newOperator(nil).RemoveDrive(t.Context(), driveID(0, 0).String(), true)
		wantRejection(t, err, CodeTooFewDrives)
	})
}

// TestConcurrentForcedRemovalsDoNotLoseData runs two removals that are safe individually but not
// together.
func TestConcurrentForcedRemovalsDoNotLoseData(t *testing.T) {
	for name, c := range map[string]struct {
		scheme  erasure.Scheme
		perNode []int
		drives  [2]id.Drive
		remove  func(o *Operator, d id.Drive) error
	}{
		"drives": {erasure.Scheme{K: 3, M: 1}, []int{8}, [2]id.Drive{driveID(0, 1), driveID(0, 2)}, func(o *Operator, d id.Drive) error {
			_, err := o.RemoveDrive(t.Context(), d.String(), true)
			return err
		}},
		"nodes": {erasure.Scheme{K: 4, M: 2}, []int{1, 1, 1, 1, 1, 1, 1, 1, 1}, [2]id.Drive{driveID(1, 0), driveID(2, 0)}, func(o *Operator, d id.Drive) error {
			_, err := o.RemoveNode(t.Context(), id.Node{d[0], 1, 2, 3}.String(), true)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFakeCluster(t, c.scheme, c.perNode)
			w.assignReplicas(5)
			o := w.newOperator(nil)
			w.before = func(*metapb.Command) { // runs between the check and the commit
				if err := c.remove(o, c.drives[1]); err != nil {
					t.Errorf("the first of two: %v", err)
				}
			}
			wantRejection(t, c.remove(o, c.drives[0]), CodeWouldLoseData)
			if s, _ := w.driveState(c.drives[0]); s != metapb.Drive_ACTIVE {
				t.Errorf("the second one is %s", s)
			}
		})
	}
}

// TestUndrainDriveRejectedOnDrainingNode covers a drive that was drained individually before its
// node was.
func TestUndrainDriveRejectedOnDrainingNode(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2, 2})
	o, d := w.newOperator(nil), driveID(3, 0).String()
	if _, err := o.DrainDrive(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	if _, err := o.DrainNode(t.Context(), "node3"); err != nil {
		t.Fatal(err)
	}
	_, err := o.UndrainDrive(t.Context(), d)
	wantRejection(t, err, CodeInvalid)
}

func TestDrainAndRemoveNode(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2, 2})
	o, n := w.newOperator(nil), nodeID(3)
	for _, changed := range []bool{true, false} {
		c, err := o.DrainNode(t.Context(), "node3")
		if err != nil || c.Changed != changed || c.State != StateDraining {
			t.Fatalf("%+v, %v", c, err)
		}
	}
	_, err := o.UndrainDrive(t.Context(), driveID(3, 0).String())
	wantRejection(t, err, CodeInvalid) // the whole node is draining
	_, err = o.RemoveNode(t.Context(), "node3", false)
	wantRejection(t, err, CodeNotEmpty)
	empty := func() bool {
		for _, n := range o.Status(t.Context()).Nodes {
			if n.Name == "node3" {
				return n.Empty
			}
		}
		return false
	}
	for d := range 2 {
		if empty() {
			t.Errorf("node is reported empty with %d of 2 drives retired", d)
		}
		if err := o.setDriveState(t.Context(), driveID(3, d), true, metapb.Drive_GONE, metapb.Drive_ACTIVE); err != nil {
			t.Fatal(err)
		}
		if empty() {
			t.Errorf("node is reported empty while %d of 2 drives are being rebuilt", d+1)
		}
		if err := o.setDriveState(t.Context(), driveID(3, d), true, metapb.Drive_RETIRED, metapb.Drive_GONE); err != nil {
			t.Fatal(err)
		}
	}
	if !empty() {
		t.Error("node is not reported empty")
	}
	for _, changed := range []bool{true, false} {
		c, err := o.RemoveNode(t.Context(), n.String(), false)
		if err != nil || c.Changed != changed || c.State != StateGone {
			t.Fatalf("%+v, %v", c, err)
		}
	}
	if s, removed := w.nodeState(n); s != metapb.Node_GONE || !removed {
		t.Errorf("%s, removed %v", s, removed)
	}
	_, err = o.UndrainNode(t.Context(), n.String())
	wantRejection(t, err, CodeGone)
}

func TestDrainNodeRejectedWithTooFewDrives(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 5, M: 3}, []int{2, 2, 2, 2})
	_, err := w.newOperator(nil).DrainNode(t.Context(), "node1")
	wantRejection(t, err, CodeTooFewDrives)
	if !strings.Contains(err.Error(), "there are 8 now, and only 6 would remain") {
		t.Error(err)
	}
	if s, _ := w.nodeState(nodeID(1)); s != metapb.Node_ACTIVE {
		t.Error(s)
	}
}

func TestConcurrentNodeDrainsLeaveEnoughDrives(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1, 1})
	o := w.newOperator(nil)
	w.before = func(*metapb.Command) {
		if _, err := o.DrainNode(t.Context(), "node1"); err != nil {
			t.Error(err)
		}
	}
	_, err := o.DrainNode(t.Context(), "node2")
	wantRejection(t, err, CodeTooFewDrives)
	if s, _ := w.nodeState(nodeID(2)); s != metapb.Node_ACTIVE {
		t.Errorf("the second one is %s", s)
	}
}

func TestUndrainNode(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2, 2})
	o := w.newOperator(nil)
	if _, err := o.DrainNode(t.Context(), "node1"); err != nil {
		t.Fatal(err)
	}
	if err := o.setDriveState(t.Context(), driveID(1, 1), true, metapb.Drive_RETIRED); err != nil {
		t.Fatal(err)
	}
	c, err := o.UndrainNode(t.Context(), "node1")
	if err != nil || !c.Changed || len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "/mnt/b") {
		t.Errorf("%+v, %v", c, err)
	}
	if s, _ := w.nodeState(nodeID(1)); s != metapb.Node_ACTIVE {
		t.Error(s)
	}
}

func TestInterruptedNodeRemovalCanBeRetried(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2, 2})
	o, n := w.newOperator(nil), nodeID(1)
	w.kill(driveID(1, 0), driveID(1, 1))
	w.store.FailCommands(func(cmd *metapb.Command) error {
		if cmd.GetPutNode() != nil {
			return errUnavailable
		}
		return nil
	})
	if _, err := o.RemoveNode(t.Context(), "node1", true); !kind.Is(err, kind.Unavailable) {
		t.Fatal(err)
	}
	w.store.FailCommands(nil)
	if s, _ := w.nodeState(n); s != metapb.Node_ACTIVE {
		t.Fatalf("the node was taken out before its drives: %s", s)
	}
	if c, err := o.RemoveNode(t.Context(), "node1", true); err != nil || !c.Changed {
		t.Fatalf("%+v, %v", c, err)
	}
	for d := range 2 {
		if s, removed := w.driveState(driveID(1, d)); s != metapb.Drive_GONE || !removed {
			t.Errorf("drive %d: %s, removed %v", d, s, removed)
		}
	}
}

func TestRemoveRunningFrontNodeRequiresForce(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1, 0})
	o := w.newOperator(nil)
	_, err := o.DrainNode(t.Context(), "node4")
	wantRejection(t, err, CodeInvalid)
	_, err = o.RemoveNode(t.Context(), "node4", false)
	wantRejection(t, err, CodeStillRunning)
	if _, err := o.RemoveNode(t.Context(), "node4", true); err != nil {
		t.Error(err)
	}
}

func TestDriveAndNodeLookup(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2, 2})
	p, err := w.newOperator(nil).latestState(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	want := driveID(1, 1)
	for _, name := range []string{want.String(), want.String()[:4], "  " + want.String()[:6] + " ", "node1:/mnt/b", nodeID(1).String()[:8] + ":/mnt/b/", strings.ToUpper(want.String()[:5])} {
		if d, err := p.lookupDrive(name); err != nil || d.ID != want {
			t.Errorf("%q: %v", name, err)
		}
	}
	for name, code := range map[string]string{"": CodeInvalid, "a1": CodeUnknownDrive, "node1": CodeUnknownDrive, "node1:/mnt/z": CodeUnknownDrive, "a1d": CodeUnknownDrive} {
		_, err := p.lookupDrive(name)
		wantRejection(t, err, code)
	}
	w.addDrive(1, 1, "")
	if n, err := p.lookupNode("node2"); err != nil || n.ID != nodeID(2) {
		t.Error(err)
	}
	if n, err := p.lookupNode(nodeID(2).String()[:8]); err != nil || n.ID != nodeID(2) {
		t.Error(err)
	}
	_, err = p.lookupNode("node9")
	wantRejection(t, err, CodeUnknownNode)
	// A wiped node rejoins, so two nodes have the same name.
	fresh := id.Node{9, 9, 9}
	w.mustApply(&metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: &metapb.Node{Id: fresh[:], Name: "node2", Storage: true}}}})
	theirs := id.Drive{9, 9}
	w.mustApply(&metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{Drive: &metapb.Drive{Id: theirs[:], Node: fresh[:], Path: "/mnt/a"}}}})
	find := func() (*cluster.NodeView, error) {
		t.Helper()
		p, err := w.newOperator(nil).latestState(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return p.lookupNode("node2")
	}
	_, err = find()
	wantRejection(t, err, CodeAmbiguous)
	// Once the old node is dead and its drives are lost, the name selects the new one.
	for _, d := range w.View().Drives {
		if d.Node == nodeID(2) {
			w.dead[d.ID] = true
			w.mustApply(&metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{Drive: &metapb.Drive{Id: d.ID[:], State: metapb.Drive_GONE}, StateOnly: true}}})
		}
	}
	if n, err := find(); err != nil || n.ID != fresh {
		t.Errorf("found %+v: %v", n, err)
	}
}

func TestSettingsUpdatesAreIndependent(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1})
	o := w.newOperator(nil)
	if s, err := o.SetRebalanceRate(t.Context(), 64<<20); err != nil || !s.Changed {
		t.Fatalf("%+v, %v", s, err)
	}
	w.before = func(*metapb.Command) { // a concurrent change by another operator
		if _, err := o.SetRepairAfter(t.Context(), time.Hour); err != nil {
			t.Error(err)
		}
	}
	if s, err := o.PauseRebalance(t.Context()); err != nil || !s.Changed {
		t.Fatalf("%+v, %v", s, err)
	}
	got := w.View().Settings
	if !got.RebalancePaused || got.RebalanceBytesPerSecond != 64<<20 || got.RepairAfterMs != 3_600_000 {
		t.Errorf("one change has undone another: %v", got)
	}
	if s, err := o.PauseRebalance(t.Context()); err != nil || s.Changed {
		t.Errorf("%+v, %v", s, err)
	}
	if _, err := o.ResumeRebalance(t.Context()); err != nil || w.View().Settings.RebalancePaused {
		t.Error(err)
	}
	for _, rate := range []int64{-1, 1, maxRate + 1} {
		_, err := o.SetRebalanceRate(t.Context(), rate)
		wantRejection(t, err, CodeInvalid)
	}
	_, err := o.SetRepairAfter(t.Context(), time.Second)
	wantRejection(t, err, CodeInvalid)
	if s, err := o.SetRebalanceRate(t.Context(), 0); err != nil || s.RebalanceRate != 0 {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestChangesFailWithoutSystemGroup(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2})
	o := w.newOperator(nil)
	w.store.FailQueries(errUnavailable)
	if _, err := o.DrainDrive(t.Context(), "node0:/mnt/a"); !kind.Is(err, kind.Unavailable) {
		t.Error(err)
	}
	if _, err := o.PauseRebalance(t.Context()); !kind.Is(err, kind.Unavailable) {
		t.Error(err)
	}
}
