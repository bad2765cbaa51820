package operations

import (
	"slices"
	"strings"
	"testing"

	"holdfast/cluster/rebalance"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// markLost kills a drive and marks it as lost, as happens after a long outage.
func (c *fakeCluster) markLost(d id.Drive) {
	c.t.Helper()
	c.kill(d)
	c.mustApply(&metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{Drive: &metapb.Drive{Id: d[:], State: metapb.Drive_GONE}, StateOnly: true}}})
}

// TestRemovalByNameDoesNotHitReplacement covers a replacement node with the name of a dead node,
// and a replacement drive with the path of a dead drive.
func TestRemovalByNameDoesNotHitReplacement(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2, 2})
	o := w.newOperator(nil)
	w.markLost(driveID(2, 0))
	w.markLost(driveID(2, 1))
	fresh := id.Node{0x99, 9, 9}
	w.mustApply(&metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: &metapb.Node{Id: fresh[:], Name: "node2", Storage: true}}}})
	for n := range 2 {
		d := id.Drive{0x99, byte(n)}
		w.mustApply(&metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{Drive: &metapb.Drive{Id: d[:], Node: fresh[:], Path: "/mnt/" + string(rune('a'+n))}}}})
	}
	both := func(err error, a, b string) {
		t.Helper()
		wantRejection(t, err, CodeAmbiguous)
		if text := err.Error(); !strings.Contains(text, a[:shortIDLen]) || !strings.Contains(text, b[:shortIDLen]) || !strings.Contains(text, "unreachable") {
			t.Errorf("%q does not list both candidates", text)
		}
	}
	for _, force := range []bool{true, false} {
		_, err := o.RemoveNode(t.Context(), "node2", force)
		both(err, fresh.String(), nodeID(2).String())
		_, err = o.RemoveDrive(t.Context(), "node2:/mnt/b", force)
		both(err, id.Drive{0x99, 1}.String(), driveID(2, 1).String())
	}
	if c, err := o.RemoveNode(t.Context(), nodeID(2).String()[:shortIDLen], true); err != nil || c.ID != nodeID(2).String() {
		t.Errorf("by its ID: %+v, %v", c, err)
	}
	if s, _ := w.nodeState(fresh); s != metapb.Node_ACTIVE {
		t.Errorf("the new node is %s", s)
	}
	// a drain is reversible, so the name is accepted
	if c, err := o.DrainNode(t.Context(), "node2"); err != nil || c.ID != fresh.String() {
		t.Errorf("a drain: %+v, %v", c, err)
	}
}

// TestForcedRemovalRejectedWhileUnbalanced covers data written during an outage, which may have too
// many shards on the node being removed.
func TestForcedRemovalRejectedWhileUnbalanced(t *testing.T) {
	v := newRPCCluster(t, 4)
	v.markLost(driveID(3, 0)) // one shard may already be missing
	v.assignReplicas(3)
	even := rebalance.Progress{Surveyed: true}
	for name, p := range map[string]rebalance.Progress{"crowded": {Surveyed: true, Crowded: 1}, "to be moved": {Surveyed: true, LeftShards: 1}, "not known": {}} {
		for _, k := range v.workers {
			k.progress = p
		}
		_, err := v.operators[0].RemoveNode(t.Context(), "node1", true)
		if wantRejection(t, err, CodeWouldLoseData); err != nil && !strings.Contains(err.Error(), "Drain instead") {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, k := range v.workers {
		k.progress = even
	}
	c, err := v.operators[0].RemoveNode(t.Context(), "node1", true)
	if err != nil || len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "keep it running until its drives are retired") {
		t.Errorf("when all data is where it should be: %+v, %v", c, err)
	}
}

// TestAddDriveRejectedOnDrainingNode covers a new drive that would be retired immediately.
func TestAddDriveRejectedOnDrainingNode(t *testing.T) {
	v := newRPCCluster(t, 5)
	o := v.operators[0]
	if _, err := o.DrainNode(t.Context(), "node4"); err != nil {
		t.Fatal(err)
	}
	_, err := o.AddDrive(t.Context(), "node4", "/mnt/new")
	if wantRejection(t, err, CodeInvalid); len(v.added) > 0 || err != nil && !strings.Contains(err.Error(), "node undrain node4") {
		t.Errorf("%v, and %v was added", err, v.added)
	}
	if _, err := o.UndrainNode(t.Context(), "node4"); err != nil {
		t.Fatal(err)
	}
	if _, err := o.AddDrive(t.Context(), "node4", "/mnt/new"); err != nil || len(v.added) != 1 {
		t.Errorf("%v, %v", err, v.added)
	}
}

// TestConcurrentUndrainPreventsRetirement covers a drive that may have received new shards after
// its drain was canceled.
func TestConcurrentUndrainPreventsRetirement(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2, 2})
	o, d := w.newOperator(nil), driveID(3, 0)
	if _, err := o.DrainNode(t.Context(), "node3"); err != nil {
		t.Fatal(err)
	}
	w.removeReplicas(d)
	w.before = func(*metapb.Command) { // runs between the check and the commit
		if _, err := o.UndrainNode(t.Context(), "node3"); err != nil {
			t.Error(err)
		}
	}
	_, err := o.RemoveDrive(t.Context(), d.String(), false)
	wantRejection(t, err, CodeNotEmpty)
	if s, _ := w.driveState(d); s != metapb.Drive_ACTIVE {
		t.Errorf("the drive is %s", s)
	}
}

// TestRemoveDeadNodeRejectedIfDataDependsOnIt uses an object written during an outage, with three
// of its six shards on each of two nodes.
func TestRemoveDeadNodeRejectedIfDataDependsOnIt(t *testing.T) {
	for n, needed := range []bool{false, true, true} {
		w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{4, 4, 4})
		w.assignReplicas(5)
		w.putObjectOn(driveID(1, 0), driveID(1, 1), driveID(1, 2), driveID(2, 0), driveID(2, 1), driveID(2, 2))
		for d := range 4 {
			w.kill(driveID(n, d))
		}
		o, node := w.newOperator(nil), nodeID(n).String()
		_, err := o.RemoveNode(t.Context(), node, true)
		if needed {
			wantRejection(t, err, CodeWouldLoseData)
			_, err = o.RemoveNodeWithDataLoss(t.Context(), node, w.View().Cluster.String())
		}
		if err != nil {
			t.Errorf("node %d: %v", n, err)
		}
	}
}

// TestNodeWithLostDriveIsNotEmpty covers a drive that was marked as lost while its node was
// unreachable. Until it is retired, a group may need it for a quorum, or an object for its shards.
func TestNodeWithLostDriveIsNotEmpty(t *testing.T) {
	for _, c := range []struct {
		drained, running bool
		warning          string
	}{{true, true, "keep it running"}, {false, true, "keep it running"}, {true, false, "keep its disks"}, {false, false, "keep its disks"}} {
		w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1, 1})
		o, d := w.newOperator(nil), driveID(3, 0)
		if c.drained {
			if _, err := o.DrainNode(t.Context(), "node3"); err != nil {
				t.Fatal(err)
			}
		}
		if err := o.setDriveState(t.Context(), d, false, metapb.Drive_GONE, metapb.Drive_ACTIVE); err != nil {
			t.Fatal(err)
		}
		if !c.running {
			w.kill(d)
		}
		if c.drained {
			_, err := o.RemoveNode(t.Context(), "node3", false)
			if wantRejection(t, err, CodeNotEmpty); err != nil && !strings.Contains(err.Error(), "drain "+nodeID(3).String()[:shortIDLen]) {
				t.Errorf("the error should identify the node by ID: %v", err)
			}
		}
		change, err := o.RemoveNode(t.Context(), "node3", c.drained)
		if err != nil || len(change.Warnings) != 1 || !strings.Contains(change.Warnings[0], c.warning) {
			t.Errorf("%+v: %+v, %v", c, change, err)
		}
		short := nodeID(3).String()[:shortIDLen]
		_, err = o.RemoveNode(t.Context(), "node3", true)
		if wantRejection(t, err, CodeUnknownNode); err != nil && !strings.Contains(err.Error(), "was removed: its ID is "+short) {
			t.Errorf("the error should give the removed node's ID: %v", err)
		}
		change, err = o.RemoveNode(t.Context(), short, true)
		if err != nil || change.Changed || len(change.Warnings) != 1 || !strings.Contains(change.Warnings[0], c.warning) {
			t.Errorf("%+v, again: %+v, %v", c, change, err)
		}
	}
}

// TestRemovedNodeIsIncludedUntilRetired checks that neither a secret rotation nor an upgrade locks
// out a removed node before its drives are retired.
func TestRemovedNodeIsIncludedUntilRetired(t *testing.T) {
	v := newRPCCluster(t, 4)
	restart, _, next := v.setUpKeyrings(t)
	o, d := v.operators[0], driveID(3, 0)
	listed := func(when string, want bool) {
		t.Helper()
		s, err := o.SecretStatus(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		secret := slices.ContainsFunc(s.Nodes, func(n SecretNode) bool { return n.ID == nodeID(3).String() })
		upgrade := slices.ContainsFunc(o.upgradeState(v.View()).Nodes, func(n ProgramStatus) bool { return n.ID == nodeID(3).String() })
		if secret != want || upgrade != want {
			t.Errorf("%s, it counts for the secret: %v, and for an upgrade: %v", when, secret, upgrade)
		}
	}
	setAll := func(to, from metapb.Drive_State) {
		t.Helper()
		for _, other := range v.View().Drives {
			if other.Node == nodeID(3) {
				if err := o.setDriveState(t.Context(), other.ID, true, to, from); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	setAll(metapb.Drive_GONE, metapb.Drive_ACTIVE)
	if _, err := o.RemoveNode(t.Context(), "node3", false); err != nil {
		t.Fatal(err)
	}
	listed("while its drives are rebuilt", true)
	if _, err := o.RotateSecret(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{1, 2, 4, 0} {
		restart(n, next)
	}
	_, err := o.FinishSecretRotation(t.Context(), false, false)
	wantRejection(t, err, CodeSecretInUse)
	v.kill(d, driveID(3, 1))
	listed("while it is dead", false)
	clear(v.dead)
	setAll(metapb.Drive_RETIRED, metapb.Drive_GONE)
	listed("when its drives are retired", false)
	if _, err := o.FinishSecretRotation(t.Context(), false, false); err != nil {
		t.Errorf("all others have the new secret: %v", err)
	}
}
