package operations

import (
	"context"
	"testing"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
)

func TestRecoveryCommandsRequireCurrentCode(t *testing.T) {
	v, ctx, drive := newRPCCluster(t, 3), t.Context(), driveID(1, 1)
	o := v.operators[0]
	o.cfg.EraseKept = func(context.Context, id.Drive, time.Time) error { v.replicaDrives[0].Kept = nil; return nil }
	v.replicaDrives = []raftgroup.DriveStatus{{Drive: drive, Kept: []raftgroup.KeptReplica{{Group: 1}}}}
	outdated := o.Status(ctx).RecoveryCode
	v.replicaDrives[0].Kept = append(v.replicaDrives[0].Kept, raftgroup.KeptReplica{Group: 0})
	if _, err := o.AcknowledgeRecoveries(ctx, outdated); err == nil {
		t.Error("an outdated code acknowledged a recovery")
	}
	if _, err := o.EraseKeptReplicas(ctx, drive.String(), outdated); err == nil {
		t.Fatal("an outdated code erased replicas")
	}
	code, leader := keptCode(v.replicaDrives[0]), v.status[1].Leader
	v.status[1].Leader = id.Drive{}
	if _, err := o.EraseKeptReplicas(ctx, drive.String(), code); err == nil {
		t.Fatal("the replica of a group without a leader was erased")
	}
	v.status[1].Leader = leader
	if n, err := o.EraseKeptReplicas(ctx, drive.String(), code); n != 2 || err != nil {
		t.Fatalf("erased %d replicas: %v", n, err)
	}
	if n, err := o.AcknowledgeRecoveries(ctx, o.Status(ctx).RecoveryCode); n != 1 || err != nil || len(o.Status(ctx).Problems) > 0 {
		t.Errorf("acknowledged %d recoveries: %v; problems: %v", n, err, o.Status(ctx).Problems)
	}
}

func TestRecoveredGroupIsDegradedUntilItHasGrown(t *testing.T) {
	v := newRPCCluster(t, 3)
	g := &v.status[1]
	g.Members, g.Recoveries = g.Members[:1], []history.Recovery{{ID: "a"}}
	if s := v.operators[0].Status(t.Context()); s.Redundancy.Full || s.Redundancy.MayFail.Drives.Reads != 0 || !s.Problems.Has(health.GroupDegraded, "") {
		t.Errorf("redundancy: %+v; problems: %v", s.Redundancy, s.Problems)
	}
}
