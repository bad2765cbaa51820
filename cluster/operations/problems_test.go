package operations

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/metabackup"
	"holdfast/cluster/rebalance"
	"holdfast/erasure"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/internal/latency"
	"holdfast/internal/release"
	"holdfast/internal/telemetry"
	"holdfast/internal/testsupport/healthtest"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// A fault changes a healthy cluster of three storage nodes, with two drives each and scheme 2+2.
type fault func(v *rpcCluster)

// reporting returns a fault that makes node 1 report c.
func reporting(c Condition) fault {
	return func(v *rpcCluster) { v.operators[1].cfg.Condition = func() Condition { return c } }
}

// onDrives returns a fault that changes the first n drives.
func onDrives(n int, edit func(*cluster.DriveView)) fault {
	return func(v *rpcCluster) {
		v.editView = func(view *cluster.View) {
			for i := range n {
				edit(&view.Drives[i])
			}
		}
	}
}

// upgrading returns a fault that puts the cluster at a protocol level, with one node upgraded.
func upgrading(level release.Level) fault {
	return func(v *rpcCluster) {
		v.editView = func(view *cluster.View) {
			view.Level, view.Scheme = level, erasure.Scheme{K: 4, M: 2}
			for i := range view.Nodes {
				view.Nodes[i].Program = cluster.Program{Version: "old", Levels: release.Range{Min: 1, Max: level}}
			}
			view.Nodes[0].Program = cluster.Program{Version: "new", Levels: release.Levels()}
		}
	}
}

func faultsByCode() map[health.Code]fault {
	slow := repeatedLatency(100, 2*time.Second)
	full := func(d *cluster.DriveView) { d.Status.ReadOnly = true }
	return map[health.Code]fault{
		health.NodeUnreachable:  func(v *rpcCluster) { v.kill(driveID(2, 0), driveID(2, 1)) },
		health.NodeUnresponsive: func(v *rpcCluster) { v.hosts[2].Stop() },
		health.NodePartitioned: func(v *rpcCluster) {
			v.operators[1].cfg.Layout = editedLayout{v.operators[1].cfg.Layout, func(view *cluster.View) { view.Drives[4].Alive = false }}
		},
		health.NodeOverloaded: reporting(Condition{Load: &telemetry.Load{Cores: 2, CPUUse: 2}}),
		health.LinkSlow: func(v *rpcCluster) {
			v.operators[0].cfg.Condition = func() Condition { return Condition{Load: &telemetry.Load{}} }
			reporting(Condition{Load: &telemetry.Load{Peers: map[string]latency.Snapshot{v.hosts[0].Address: slow}}})(v)
		},
		health.LinkBroken: func(v *rpcCluster) {
			v.editView = func(view *cluster.View) {
				view.Links = []cluster.LinkView{{From: view.Nodes[0].ID, To: view.Nodes[1].ID, Fault: cluster.LosesUDP}}
			}
		},
		health.CredentialsDiffer: func(v *rpcCluster) {
			v.operators[0].cfg.Condition = func() Condition { return Condition{RootDigest: "a"} }
			reporting(Condition{RootDigest: "b"})(v)
		},
		health.VersionsDiffer:      func(v *rpcCluster) { v.operators[1].cfg.Version = "older" },
		health.UpgradePausesWrites: upgrading(release.SchemeChanges - 1),

		health.DriveUnreachable: func(v *rpcCluster) { v.kill(driveID(2, 0)) },
		health.DriveOffline:     onDrives(1, func(d *cluster.DriveView) { d.Alive, d.Status.Out = false, true }),
		health.DriveUnused:      reporting(Condition{Unopened: []UnopenedDrive{{Path: "/mnt/new", Reason: "not mounted"}}}),
		health.DriveLost:        onDrives(1, func(d *cluster.DriveView) { d.State = metapb.Drive_GONE }),
		health.DriveFull:        onDrives(1, full),
		health.DriveSlow: reporting(Condition{Load: &telemetry.Load{
			Drives: map[string]latency.Disk{driveID(1, 0).String(): {Sync: slow}}}}),
		health.DriveReadErrors:      onDrives(1, func(d *cluster.DriveView) { d.Status.ReadErrors = drainAdviceReadErrors }),
		health.MetadataDriveFilling: onDrives(1, func(d *cluster.DriveView) { d.Metadata, d.Status.FreeBytes = true, 100 }),
		health.MetadataDriveFull:    onDrives(1, func(d *cluster.DriveView) { d.Metadata, d.Status.ReadOnly = true, true }),

		health.QuorumLost: func(v *rpcCluster) {
			voters := []id.Drive{driveID(0, 0), driveID(1, 0), driveID(2, 0)}
			v.kill(voters[1:]...)
			v.status[1] = raftgroup.GroupStatus{Group: 1, Replicas: []raftgroup.ReplicaStatus{{Drive: voters[0], RaftID: 1, Voters: voters}}}
		},
		health.GroupLeaderless: func(v *rpcCluster) { v.status[1].Leader = id.Drive{} },
		health.GroupDegraded:   func(v *rpcCluster) { v.status[1].Members[1].Lost = true },
		health.MetadataCorrupt: reporting(Condition{Corrupt: []CorruptDrive{{Path: "/mnt/a", Reason: "no majority"}}}),
		health.MetadataCopiesMissing: func(v *rpcCluster) {
			onDrives(1, func(d *cluster.DriveView) { d.Metadata = true })(v)
			v.status[1].Members = []raftgroup.MemberStatus{{RaftID: 1, Drive: driveID(0, 0), Voter: true, Active: true}}
		},
		health.MetadataRecovered: func(v *rpcCluster) { v.status[1].Recoveries = []history.Recovery{{ID: "a"}} },
		health.MetadataQuarantined: func(v *rpcCluster) {
			v.replicaDrives = []raftgroup.DriveStatus{{Drive: driveID(1, 1), Kept: []raftgroup.KeptReplica{{Quarantined: true}}}}
		},
		health.MetadataBacklog: func(v *rpcCluster) {
			standby := driveID(1, 1)
			v.status[1].Replicas = []raftgroup.ReplicaStatus{{Drive: standby, RaftID: 9, Standbys: []id.Drive{standby}, Applied: 1, Last: maxStandbyBacklog + 2}}
		},
		health.DataUnavailable:    func(v *rpcCluster) { v.kill(driveID(0, 0), driveID(1, 0), driveID(2, 0)) },
		health.WritesFailing:      onDrives(5, full),
		health.SpaceLow:           onDrives(3, func(d *cluster.DriveView) { d.Status.FreeBytes = 0 }),
		health.ObjectsLost:        func(v *rpcCluster) { v.workers[1].stats.Lost = 1 },
		health.ObjectsCorrupt:     func(v *rpcCluster) { v.workers[1].stats.Objects.Damaged = 1 },
		health.ShardsInconsistent: func(v *rpcCluster) { v.workers[1].stats.Undecided = 1 },
		health.ShardsMissing:      func(v *rpcCluster) { v.operators[1].SetLostShardsCheck(func() bool { return true }) },
		health.ShardsUnplaceable:  func(v *rpcCluster) { v.workers[1].progress.WaitingShards = 1 },
		health.RedundancyReduced:  func(v *rpcCluster) { v.workers[1].stats.Queued = 1 },
		health.PlacementLimited:   onDrives(6, func(d *cluster.DriveView) { d.Node = nodeID(int(d.Node[0]) % 2) }),

		health.JobFailing: reporting(Condition{Jobs: []jobs.Status{{Name: "lifecycle", State: jobs.Failing}}}),
		health.JobStalled: reporting(Condition{Jobs: []jobs.Status{{Name: "scrub", State: jobs.Stalled}}}),
		health.ScrubPaused: func(v *rpcCluster) {
			v.workers[1].scrub.Overrun = true
			v.editView = func(view *cluster.View) { view.Settings = &metapb.Settings{ScrubPaused: true} }
		},
		health.ScrubSlow: func(v *rpcCluster) { v.workers[1].scrub.Overrun = true },
		health.RebalancePaused: func(v *rpcCluster) {
			v.editView = func(view *cluster.View) {
				view.Settings, view.Drives[0].State = &metapb.Settings{RebalancePaused: true}, metapb.Drive_DRAINING
			}
		},
		health.RebuildBlocked: func(v *rpcCluster) {
			v.allowSchemeChanges()
			v.putSizedObjectOn(10 << 20)
			v.kill(driveID(2, 0), driveID(2, 1))
			v.shards = 0
		},
		health.ReencodeBlocked: func(v *rpcCluster) {
			v.workers[1].progress.Reencode = rebalance.ReencodeProgress{Waiting: 1, NoSpace: 1}
			v.allowSchemeChanges()
			v.putSizedObjectOn(10 << 20)
			v.editView = func(view *cluster.View) { view.Scheme = erasure.Scheme{K: 4, M: 2} }
		},
		health.ReencodeFailing: func(v *rpcCluster) {
			v.workers[1].progress.Reencode.Failed = 1
			v.allowSchemeChanges()
			v.putSizedObjectOn(10 << 20)
			v.editView = func(view *cluster.View) { view.Scheme = erasure.Scheme{K: 4, M: 2} }
		},
		health.BackupOverdue: func(v *rpcCluster) {
			for _, o := range v.operators {
				o.cfg.Condition = func() Condition { return Condition{Backups: &metabackup.Report{}} }
			}
		},
		health.CleanupNeeded: reporting(Condition{Notes: []string{"delete a directory"}}),
		health.CheckFailed: func(v *rpcCluster) {
			v.operators[0].cfg.Check = func(context.Context) (health.List, error) { return nil, errors.New("no answer") }
		},
		health.Other: reporting(Condition{Trouble: []string{"as reported by 0.4.0"}}),
	}
}

// editedLayout changes the View of one node.
type editedLayout struct {
	Layout
	edit func(*cluster.View)
}

func (l editedLayout) View() *cluster.View {
	v := l.Layout.View()
	l.edit(v)
	return v
}

func TestEveryProblemReachesJSONAndMetric(t *testing.T) {
	faults := faultsByCode()
	// Packages server and targets find these problems, and have tests that raise them. Here they only pass through.
	for _, code := range []health.Code{
		health.ProxyUntrusted,
		health.CopyRejected, health.ClockSkew, health.CertificateExpiring, health.CertificateInvalid, health.LimitTooLow, health.BootstrapFailed, health.PasswordWeak, health.LDAPFailing,
		health.TargetFailing, health.ReplicationDenied, health.ReplicationRefused, health.MetadataCopyBlocked,
		health.TakeoverWaiting, health.TakeoverIncomplete, health.MinIOUnconverted, health.MinIOFilesRemain,
	} {
		var found health.List
		found.Add(code, health.Subject{}, "", "found")
		faults[code] = reporting(Condition{Problems: found})
	}
	if l := newRPCCluster(t, 3).operators[0].Status(t.Context()).Problems; len(l) > 0 {
		t.Fatalf("a healthy cluster has the problems %v", l)
	}
	for _, name := range healthtest.Codes(t) {
		t.Run(name, func(t *testing.T) {
			code, v := health.Code(name), newRPCCluster(t, 3)
			if faults[code] == nil {
				t.Fatal("add a fault that raises this problem")
			}
			faults[code](v)
			s := roundTrip(t, v.operators[0].Status(t.Context()))
			if !s.Problems.Has(code, "") || s.Redundancy.Full == s.Problems.Has(health.RedundancyReduced, "") {
				t.Fatalf("full redundancy %v, problems %#v", s.Redundancy.Full, s.Problems)
			}
			want := fmt.Sprintf("holdfast_problems{code=%q,severity=%q} ", code, code.Severity())
			if text := scrape(t, v.operators[0]); !strings.Contains(text, want) || strings.Contains(text, want+"0") {
				t.Errorf("the metrics lack a positive %s", want)
			}
		})
	}
}

func roundTrip(t *testing.T, status any) (s Status) {
	t.Helper()
	text, err := json.Marshal(status)
	if err = errors.Join(err, json.Unmarshal(text, &s)); err != nil {
		t.Fatal(err)
	}
	return s
}

func scrape(t *testing.T, o *Operator) string {
	t.Helper()
	var text strings.Builder
	m, err := telemetry.New(telemetry.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(m.RegisterProblems(o.ProblemsForMetrics), m.Dump(&text)); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestThreeLiveNodesExportTheProblems(t *testing.T) {
	v := newRPCCluster(t, 4)
	exporting := func(nodes []*Operator) []*Operator {
		return slices.DeleteFunc(slices.Clone(nodes), func(o *Operator) bool { return !strings.Contains(scrape(t, o), "holdfast_problems{") })
	}
	if got := exporting(v.operators[3:]); len(got) != 2 {
		t.Errorf("behind three nodes with another version, %d nodes export the problems", len(got))
	}
	v.editView = func(view *cluster.View) {
		for i := range view.Nodes {
			view.Nodes[i].Program.Version = "test"
		}
	}
	if got := exporting(v.operators); len(got) != maxProblemReporters {
		t.Errorf("%d nodes export the problems", len(got))
	}
	v.kill(driveID(0, 0), driveID(0, 1))
	if got := exporting(v.operators[1:]); len(got) != maxProblemReporters {
		t.Errorf("with the first node down, %d nodes export the problems", len(got))
	}
}

func TestStatusOfOlderReleaseGetsProblemList(t *testing.T) {
	s := roundTrip(t, map[string]any{"trouble": []string{"a drive is full"}, "notes": []string{"delete it"}, "redundancy": map[string]bool{"full": false}})
	if !s.Problems.Has(health.Other, "") || !s.Problems.Has(health.RedundancyReduced, "") || !slices.Equal(s.Trouble, []string{"a drive is full"}) || len(s.Notes) != 1 {
		t.Errorf("%#v", s)
	}
}

func TestDataThatNeedsOfflineDriveIsCritical(t *testing.T) {
	v := newRPCCluster(t, 3)
	v.workers[1].stats.Unavailable = 1
	if s := v.operators[0].Status(t.Context()); !s.Problems.Has(health.DataUnavailable, "") {
		t.Errorf("%v", s.Problems)
	}
}

func TestUpgradeWarnsOnlyIfWritesNeedEveryNode(t *testing.T) {
	v := newRPCCluster(t, 3)
	upgrading(release.SchemeChanges)(v)
	if s := v.operators[0].Status(t.Context()); s.Problems.Has(health.UpgradePausesWrites, "") {
		t.Errorf("writes can use a narrower scheme, but the status reports %v", s.Trouble)
	}
}

func TestRedundancyIsNotFullUntilNodesHaveObservedRecovery(t *testing.T) {
	v := newRPCCluster(t, 3)
	v.replicaDrives = []raftgroup.DriveStatus{{Drive: driveID(1, 1), Kept: []raftgroup.KeptReplica{{}}}}
	reporting(Condition{Recoveries: cluster.Recoveries{}.Code()})(v)
	s := v.operators[0].Status(t.Context())
	if s.Redundancy.Full || s.Redundancy.MayFail.Drives.Reads > 0 {
		t.Errorf("a node has not checked its drives after the recovery, but the redundancy is %+v", s.Redundancy)
	}
	reporting(Condition{Recoveries: s.RecoveryCode})(v)
	if s := v.operators[0].Status(t.Context()); !s.Redundancy.Full {
		t.Errorf("the redundancy is not full after the check: %v", s.Problems)
	}
}
