package replica_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

// A lost replica is rebuilt in place. As soon as the leader reports the group as stable and
// approves its own removal, its drive fails. Two of the three current voters are healthy, so they
// must elect a leader.
func TestLeaderFailureRightAfterRebuild(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		drives := fastDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(3, drives)
		h := mustOpen(t, cfg)
		for i := range 20 {
			mustPut(t, h, 1, string(rune('a'+i)), "v")
		}
		time.Sleep(3 * time.Second)
		var lead, lost *replicatest.Drive
		for _, d := range drives {
			if d.ID == h.Leaders()[1] {
				lead = d
			} else {
				lost = d
			}
		}
		mustRemove(t, h, lost)
		lost.Disk.Corrupt = true // corrupt the raft log, which loses the replica's votes
		mustAdd(t, h, lost)
		time.Sleep(time.Second)
		go func() { _ = h.MoveReplica(t.Context(), 1, lost.ID, lost.ID) }()
		waitStableAfterSwap(t, h)
		if err := h.CheckRemovable(t.Context(), 1, lead.ID); err != nil {
			t.Fatalf("the leader denied the removal of its own drive: %v", err)
		}
		// like an I/O error or corruption, without a leadership transfer
		if err := h.RemoveDriveWithoutTransfer(lead.ID); err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		for h.Leaders()[1] == (id.Drive{}) && time.Since(begin) < 10*time.Minute {
			time.Sleep(100 * time.Millisecond)
		}
		if took := time.Since(begin); took > 10*time.Second {
			t.Errorf("no leader for %s although two of three voters are healthy; CheckRemovable: %v\n%s", took, h.CheckRemovable(t.Context(), 1, lead.ID), formatGroupStatus(h))
		}
		mustClose(t, h)
	})
}

// This is like TestLeaderFailureRightAfterRebuild, but the leader loses its KV. Its replica was
// once rebuilt from a snapshot, so its log alone cannot restore the state. The group must still
// recover.
func TestLeaderKVLossRightAfterRebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := fastDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(3, drives)
		cfg.KeepEntries = 5
		h := mustOpen(t, cfg)
		damage := func(d *replicatest.Drive) {
			mustRemove(t, h, d)
			d.Disk.Corrupt = true
			mustAdd(t, h, d)
			time.Sleep(time.Second)
		}
		for i := range 20 {
			mustPut(t, h, 1, string(rune('a'+i)), "v")
		}
		first, second := drives[1], drives[2]
		damage(first)
		replaceMissing(t, h, h.MissingReplicas(t.Context()), func(m replica.MissingReplica) id.Drive { return m.Drive })
		time.Sleep(10 * time.Second)
		mustTransferLeadership(t, h, first.ID)
		time.Sleep(10 * time.Second) // let the group stay healthy for a while
		if tr := h.UnstableGroups(t.Context()); len(tr) > 0 {
			t.Fatalf("%+v", tr)
		}
		damage(second)
		go func() { _ = h.MoveReplica(t.Context(), 1, second.ID, second.ID) }()
		waitStableAfterSwap(t, h)
		if h.Leaders()[1] != first.ID {
			t.Fatal("leadership moved unexpectedly")
		}
		if err := h.CheckRemovable(t.Context(), 1, first.ID); err != nil {
			t.Fatalf("the leader denied the removal of its own drive: %v", err)
		}
		if err := h.RemoveDriveWithoutTransfer(first.ID); err != nil {
			t.Fatal(err)
		}
		first.KV = replicatest.NewKV() // as the repair of corrupt tables does
		mustAdd(t, h, first)
		time.Sleep(10 * time.Minute)
		if h.Leaders()[1] != (id.Drive{}) {
			mustClose(t, h)
			return
		}
		t.Errorf("no leader for ten minutes:\n%s", formatGroupStatus(h))
		mustClose(t, h)
	})
}

// After a drive is removed, the new leaders of its groups must not immediately approve a second
// removal.
func TestNewLeaderDeniesSecondRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := fastDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(3, drives)
		h := mustOpen(t, cfg)
		for i := range 20 {
			mustPut(t, h, 1, string(rune('a'+i)), "v")
		}
		time.Sleep(10 * time.Second)
		first := h.Leaders()[1]
		if err := h.CheckRemovable(t.Context(), 1, first); err != nil {
			t.Fatalf("removal denied in a healthy group: %v", err)
		}
		if err := h.RemoveDrive(first); err != nil {
			t.Fatal(err)
		}
		for h.Leaders()[1] == (id.Drive{}) {
			time.Sleep(time.Millisecond)
		}
		for _, d := range drives {
			if d.ID == first {
				continue
			}
			if err := h.CheckRemovable(t.Context(), 1, d.ID); err == nil {
				t.Errorf("removal of both %s and %s was approved, leaving one of three replicas", first, d.ID)
			}
		}
		mustClose(t, h)
	})
}

// fastDrives returns drives whose syncs take one millisecond, so that tests can observe each step.
func fastDrives(n int) []*replicatest.Drive {
	drives := testDrives(n)
	for _, d := range drives {
		d.Disk.SyncTime = func() time.Duration { return time.Millisecond }
	}
	return drives
}

// mustTransferLeadership makes drive the leader of group 1.
func mustTransferLeadership(t *testing.T, h *replica.Host, drive id.Drive) {
	t.Helper()
	for range 20 {
		h.TransferTo(1, drive)
		for range 1500 {
			if h.Leaders()[1] == drive {
				return
			}
			time.Sleep(time.Millisecond)
		}
	}
	t.Fatalf("%s does not lead: %s", drive, formatGroupStatus(h))
}

// waitStableAfterSwap returns as soon as group 1 is stable after a joint configuration change.
func waitStableAfterSwap(t *testing.T, h *replica.Host) {
	t.Helper()
	joint := false
	for range 600_000 {
		st := h.Status(t.Context()).Groups[1]
		if joint && st.Stable() {
			return
		}
		joint = joint || st.Joint
		time.Sleep(100 * time.Microsecond)
	}
	t.Fatalf("group is not stable: %s", formatGroupStatus(h))
}

// formatGroupStatus returns the status of group 1 for use in failure messages.
func formatGroupStatus(h *replica.Host) string {
	return fmt.Sprintf("%+v", h.Status(context.Background()).Groups[1])
}

// A learner on the drive of a lost replica must replace that replica. If it replaced another, the
// group would have two members on one drive, of which only one can run.
func TestLearnerOnlyReplacesVoterOnItsDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := fastDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(3, drives)
		h := mustOpen(t, cfg)
		mustPut(t, h, 1, "a", "v")
		time.Sleep(3 * time.Second)
		var lost, other *replicatest.Drive
		for _, d := range drives {
			if d.ID != h.Leaders()[1] {
				lost, other = d, lost
			}
		}
		mustRemove(t, h, lost)
		lost.Disk.Corrupt = true
		mustAdd(t, h, lost)
		time.Sleep(time.Second)
		members := func() []raftgroup.MemberStatus { return h.Status(t.Context()).Groups[1].Members }
		ctx, interrupt := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- h.MoveReplica(ctx, 1, lost.ID, lost.ID) }()
		for len(members()) < 4 {
			time.Sleep(time.Millisecond)
		}
		interrupt()
		<-ended
		ctx, interrupt = context.WithTimeout(t.Context(), time.Minute)
		defer interrupt()
		if err := h.MoveReplica(ctx, 1, other.ID, lost.ID); err == nil {
			t.Error("a replica moved to a drive that has one")
		}
		if err := h.MoveReplica(ctx, 1, lost.ID, lost.ID); err != nil {
			t.Error(err)
		}
		on := map[id.Drive]bool{}
		for _, m := range members() {
			on[m.Drive] = true
		}
		if len(on) != 3 {
			t.Errorf("the members are on %d drives: %+v", len(on), members())
		}
		mustClose(t, h)
	})
}
