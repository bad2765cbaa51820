package operations

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"holdfast/cluster/rebalance"
	"holdfast/cluster/repair"
	"holdfast/cluster/replicaplan"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// newSingleNode returns a one-node cluster with the given number of drives, and its worker and
// Operator.
func newSingleNode(t *testing.T, scheme erasure.Scheme, drives int) (*fakeCluster, *fakeWorker, *Operator) {
	w, k := newFakeCluster(t, scheme, []int{drives}), &fakeWorker{}
	return w, k, w.newOperator(func(c *Config) { c.Repair, c.Rebalance, c.Healed = k, k, func() int64 { return 3 } })
}

func TestAnyFaultPreventsFullRedundancy(t *testing.T) {
	for what, harm := range map[string]func(w *fakeCluster, k *fakeWorker, o *Operator){
		"":                      func(*fakeCluster, *fakeWorker, *Operator) {},
		"data waits for repair": func(_ *fakeCluster, k *fakeWorker, _ *Operator) { k.stats.Queued = 1 },
		"repair has not looked": func(_ *fakeCluster, k *fakeWorker, _ *Operator) { k.busy = true },
		"a drive is away":       func(w *fakeCluster, _ *fakeWorker, _ *Operator) { w.dead[driveID(0, 5)] = true },
		"a lost drive is not rebuilt": func(w *fakeCluster, _ *fakeWorker, o *Operator) {
			_ = o.setDriveState(w.t.Context(), driveID(0, 5), false, metapb.Drive_GONE)
		},
		"a group has no leader":      func(w *fakeCluster, _ *fakeWorker, _ *Operator) { w.status[3].Leader = id.Drive{} },
		"a replica is silent":        func(w *fakeCluster, _ *fakeWorker, _ *Operator) { w.status[3].Members[0].Active = false },
		"a replica has lost its log": func(w *fakeCluster, _ *fakeWorker, _ *Operator) { w.status[3].Members[0].Lost = true },
		"a replica is catching up":   func(w *fakeCluster, _ *fakeWorker, _ *Operator) { w.status[3].Members[0].Uninformed = true },
		"a replica has stopped": func(w *fakeCluster, _ *fakeWorker, _ *Operator) {
			w.status[0].Replicas = []raftgroup.ReplicaStatus{{Drive: w.status[0].Members[0].Drive, Failed: "disk"}}
		},
		"a corrupt drive waits": func(_ *fakeCluster, _ *fakeWorker, o *Operator) {
			o.cfg.Condition = func() Condition { return Condition{Corrupt: []CorruptDrive{{Path: "/mnt/a", Reason: "no majority"}}} }
		},
		"a drive has lost shards":        func(_ *fakeCluster, _ *fakeWorker, o *Operator) { o.SetLostShardsCheck(func() bool { return true }) },
		"a node with drives is not here": func(w *fakeCluster, _ *fakeWorker, _ *Operator) { w.addNode(1, 1) },
	} {
		w, k, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 7)
		harm(w, k, o)
		s := o.Status(t.Context())
		if full := what == ""; s.Redundancy.Full != full || s.Repair.FullRedundancy != full {
			t.Errorf("%q: full %v", what, s.Redundancy.Full)
		}
		if (s.Redundancy.CorruptDrives == 1) != (what == "a corrupt drive waits") {
			t.Errorf("%q: %d corrupt drives", what, s.Redundancy.CorruptDrives)
		}
		if what != "" && what != "data waits for repair" && what != "repair has not looked" && len(s.Trouble) == 0 {
			t.Errorf("%q: no problem was reported", what)
		}
		if what == "" && len(s.Trouble) > 0 {
			t.Errorf("unexpected problems: %v", s.Trouble)
		}
	}
}

func TestReplacedFailedReplicaIsIgnored(t *testing.T) {
	w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 7)
	w.status[0].Replicas = []raftgroup.ReplicaStatus{{Drive: driveID(9, 9), Failed: "disk"}}
	if s := o.Status(t.Context()); !s.Redundancy.Full || len(s.Trouble) > 0 {
		t.Errorf("full %v, %v", s.Redundancy.Full, s.Trouble)
	}
}

// addNode adds an unreachable node with the given number of drives to the layout.
func (c *fakeCluster) addNode(n, drives int) {
	name := nodeID(n)
	c.mustApply(&metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: &metapb.Node{Id: name[:], Name: "late", Storage: true}}}})
	for d := range drives {
		c.addDrive(n, d, "")
		c.dead[driveID(n, d)] = true
	}
}

func TestStatusJSONFields(t *testing.T) {
	_, k, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 6)
	k.stats = repair.Stats{Queued: 5, Rebuilt: 6, Garbage: 7}
	text, err := json.Marshal(o.Status(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	var s struct {
		Version, Cluster, Scheme string
		Healed                   int64
		Drives                   []map[string]any
		Groups                   []map[string]any
		Repair                   map[string]any
		Trouble                  []string
	}
	if err := json.Unmarshal(text, &s); err != nil {
		t.Fatal(err)
	}
	if s.Version != "test" || len(s.Cluster) != 32 || s.Scheme != "4+2" || s.Healed != 3 || len(s.Drives) != 6 || len(s.Groups) != objectGroups+1 {
		t.Errorf("%s", text)
	}
	if s.Repair["full_redundancy"] != false || s.Repair["queued"] != 5.0 || s.Repair["rebuilt_shards"] != 6.0 {
		t.Errorf("%v", s.Repair)
	}
	for _, field := range []string{"id", "path", "read_only", "total_bytes", "free_bytes", "shards", "alive", "state"} {
		if _, ok := s.Drives[0][field]; !ok && field != "read_only" {
			t.Errorf("a drive has no %s: %v", field, s.Drives[0])
		}
	}
	for _, field := range []string{"number", "leader", "term", "members", "replicas"} {
		if _, ok := s.Groups[0][field]; !ok {
			t.Errorf("a group has no %s: %v", field, s.Groups[0])
		}
	}
}

func TestDrainProgressAppearsAfterSurvey(t *testing.T) {
	w, k, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 7)
	d := driveID(0, 3)
	if _, err := o.DrainDrive(t.Context(), d.String()); err != nil {
		t.Fatal(err)
	}
	of := func(s Status) DriveStatus {
		for _, v := range s.Drives {
			if v.ID == d.String() {
				return v
			}
		}
		t.Fatal("the drive is not in the status")
		return DriveStatus{}
	}
	if v := of(o.Status(t.Context())); v.State != StateDraining || v.ShardsLeft != nil {
		t.Errorf("not counted yet: %+v", v)
	}
	k.progress = rebalance.Progress{Surveyed: true, LeftShards: 7, LeftBytes: 700, BytesPerSecond: 100, Limit: 1000,
		Drives: map[id.Drive]rebalance.Remaining{d: {Shards: 7, Bytes: 700}}}
	o.cfg.Replicas = func() replicaplan.Progress {
		return replicaplan.Progress{Surveyed: true, Draining: map[id.Drive]int64{d: 1}}
	}
	s := o.Status(t.Context())
	if v := of(s); v.ShardsLeft == nil || *v.ShardsLeft != 7 || *v.BytesLeft != 700 || *v.ReplicasLeft != int64(w.expectedReplicasLeft(d)) {
		t.Errorf("%+v", v)
	}
	if s.Rebalance.EtaSeconds != 7 || !s.Rebalance.Surveyed || s.Rebalance.LimitPerNode != 1000 || !s.Rebalance.LimitDefault {
		t.Errorf("%+v", s.Rebalance)
	}
	if _, err := o.PauseRebalance(t.Context()); err != nil {
		t.Fatal(err)
	}
	s = o.Status(t.Context())
	if s.Rebalance.EtaSeconds != 0 || !s.Rebalance.Paused || !strings.Contains(strings.Join(s.Trouble, "\n"), "rebalance resume") {
		t.Errorf("paused: %+v, %v", s.Rebalance, s.Trouble)
	}
}

func (c *fakeCluster) expectedReplicasLeft(d id.Drive) int {
	return max(1, (&clusterState{groups: c.status}).replicaCounts()[d])
}

func TestOfflineDriveReportsRepairDeadline(t *testing.T) {
	w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 7)
	w.kill(driveID(0, 1))
	if err := o.setDriveState(t.Context(), driveID(0, 2), true, metapb.Drive_GONE); err != nil {
		t.Fatal(err)
	}
	if _, err := o.SetRepairAfter(t.Context(), time.Hour); err != nil {
		t.Fatal(err)
	}
	r := o.Status(t.Context()).Repair
	if len(r.Waiting) != 1 || r.Waiting[0].GivenUp.Sub(r.Waiting[0].Since) != time.Hour || r.AfterSeconds != 3600 {
		t.Errorf("%+v", r)
	}
	if len(r.Lost) != 1 || !r.Lost[0].Removed || r.Lost[0].Drive != driveID(0, 2).String() {
		t.Errorf("%+v", r.Lost)
	}
}

// TestStatusReportsUnrebuildableDrive covers a cluster with only as many drives as shards, where
// there is no spare drive to rebuild on.
func TestStatusReportsUnrebuildableDrive(t *testing.T) {
	for drives, stays := range map[int]bool{6: true, 7: false} {
		w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, drives)
		w.assignReplicas(5)
		w.kill(driveID(0, 1))
		s := o.Status(t.Context())
		if len(s.Repair.Waiting) != 1 || s.Repair.Waiting[0].TooFewDrives != stays {
			t.Errorf("%d drives: %+v", drives, s.Repair.Waiting)
		}
		if len(s.Trouble) == 0 || strings.Contains(s.Trouble[0], "replace it") != stays || strings.Contains(s.Trouble[0], "be rebuilt on other drives") == stays {
			t.Errorf("%d drives: %q", drives, s.Trouble)
		}
	}
}

// TestElectionIsNotReportedAsMissingDrive covers a group without a leader, and a new leader that
// has not heard from its followers yet.
func TestElectionIsNotReportedAsMissingDrive(t *testing.T) {
	w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 6)
	w.assignReplicas(5)
	for i := range w.status[1].Members {
		w.status[1].Members[i].Uninformed = i > 0
	}
	s := o.Status(t.Context())
	if may := s.Redundancy.MayFail.Drives; s.Redundancy.Full || may != newTolerance(0, 0) || strings.Contains(strings.Join(s.Trouble, "\n"), "missing") {
		t.Errorf("a new leader: %+v, %q", s.Redundancy, s.Trouble)
	}
	w.status[1] = raftgroup.GroupStatus{Group: 1}
	s = o.Status(t.Context())
	if may := s.Redundancy.MayFail.Drives; may != newTolerance(-1, -1) || len(s.Trouble) == 0 || !strings.Contains(s.Trouble[0], "has no leader") {
		t.Errorf("no leader: %+v, %q", s.Redundancy, s.Trouble)
	}
}

func TestGroupProblemsAreSummarized(t *testing.T) {
	w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 8)
	w.assignReplicas(5)
	w.kill(driveID(0, 1), driveID(0, 2))
	got := o.Status(t.Context()).Trouble
	if len(got) != 3 || !strings.Contains(got[0], "not back within 15m") || !strings.Contains(got[2], "5 of 5 metadata groups") {
		t.Errorf("%q", got)
	}
	w.dead = map[id.Drive]bool{} // the drives are back, but their replicas are still inactive
	if got = o.Status(t.Context()).Trouble; len(got) != maxGroupLines+1 || !strings.Contains(got[maxGroupLines], "more metadata group problems") {
		t.Errorf("%q", got)
	}
}

func TestSurveyIgnoresNonLeaders(t *testing.T) {
	v := newRPCCluster(t, 3)
	for n, k := range v.workers[:3] {
		k.progress.Surveyed = n < 2
	}
	for i := range v.status {
		v.status[i].Leader = driveID(i%2, 0)
	}
	if !v.operators[0].Status(t.Context()).Rebalance.Surveyed {
		t.Error("a node that leads nothing is waited for")
	}
	for _, g := range []int{0, 1} { // the system group has no shards, but it has replicas to move
		was := v.status[g].Leader
		v.status[g].Leader = driveID(2, 0)
		if v.operators[0].Status(t.Context()).Rebalance.Surveyed {
			t.Errorf("Surveyed is set although the leader of group %d has not finished its survey", g)
		}
		v.status[g].Leader = was
	}
}

func TestSurveyRequiresCurrentLayout(t *testing.T) {
	v := newRPCCluster(t, 3)
	for n, k := range v.workers[:3] {
		k.progress.Surveyed, k.progress.Layout = true, v.operators[0].cfg.Layout.View().Version
		if n == 2 {
			k.progress.Layout--
		}
	}
	if v.operators[0].Status(t.Context()).Rebalance.Surveyed {
		t.Error("a survey of an older layout was accepted")
	}
	v.workers[2].progress.Layout++
	if !v.operators[0].Status(t.Context()).Rebalance.Surveyed {
		t.Error("nodes that have seen the layout are waited for")
	}
}

func TestCapacityExcludesDrainingDrives(t *testing.T) {
	w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 9)
	w.kill(driveID(0, 1))
	if _, err := o.DrainDrive(t.Context(), driveID(0, 2).String()); err != nil {
		t.Fatal(err)
	}
	c := o.Status(t.Context()).Capacity
	if c.Total != 8000 || c.Offline != 1000 || c.Free != 7*600 || c.UsableFree != 7*600/6*4 {
		t.Errorf("%+v", c)
	}
}

func TestSharedFileSystemCountsOnce(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{3, 3})
	w.disk = 7 // on each node, all drives share one file system
	w.kill(driveID(0, 0))
	k := &fakeWorker{}
	c := w.newOperator(func(c *Config) { c.Repair, c.Rebalance = k, k }).Status(t.Context()).Capacity
	if c.Total != 2000 || c.Free != 1200 {
		t.Errorf("%+v", c)
	}
}

func TestStatsExcludeFrontNodes(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{4, 0})
	k := &fakeWorker{}
	o := w.newOperator(func(c *Config) { c.Repair, c.Rebalance = k, k })
	s := o.Status(t.Context())
	if !s.Redundancy.Full || len(s.Nodes) != 2 || s.Nodes[1].Storage || s.Nodes[0].Drives != 4 || s.Nodes[1].Name != "node1" {
		t.Errorf("%+v %+v", s.Redundancy, s.Nodes)
	}
}

// TestStatusHidesStaleFrontNodes covers the records left by earlier runs of a front node.
func TestStatusHidesStaleFrontNodes(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 1}, []int{1, 1, 1, 0})
	shown := func() int { return len(w.newOperator(nil).Status(t.Context()).Nodes) }
	if n := shown(); n != 4 {
		t.Errorf("%d nodes, want 4", n)
	}
	old := id.Node{1, 2, 3}
	w.mustApply(&metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: &metapb.Node{Id: old[:], Name: "node3", State: metapb.Node_GONE}}}})
	if n := shown(); n != 4 {
		t.Errorf("%d nodes, want 4", n)
	}
}

func TestStatusWithoutLayout(t *testing.T) {
	w, _, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 6)
	w.store.FailQueries(errUnavailable)
	w.status = nil
	s := o.Status(t.Context())
	if s.Redundancy.Full || len(s.Drives) != 0 {
		t.Errorf("%+v", s)
	}
}

func TestStatusReportsScrubProgress(t *testing.T) {
	_, k, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 6) // 600 shards
	scrub := func() NodeScrub { return o.Status(t.Context()).Scrub.Nodes[0] }
	if s := scrub(); s.Running || s.Total != 600 {
		t.Errorf("idle: %+v", s)
	}
	if _, err := o.StartScrub(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	if s := scrub(); !s.Running || !s.Deep || s.Done != 0 || k.scrubs != 1 {
		t.Errorf("asked for: %+v, %d scrubs", s, k.scrubs)
	}
	k.scrub.Done = 0.25
	k.stats.Inconsistent = 2
	if s := o.Status(t.Context()).Scrub; !s.Running || s.Done != 150 || s.Total != 600 || s.SilentlyCorrupt != 2 {
		t.Errorf("under way: %+v", s)
	}
}

// TestCorruptionPreventsFullRedundancy also checks that the status recommends a deep scrub.
// Corruption that waiting cannot fix must not block an upgrade.
func TestCorruptionPreventsFullRedundancy(t *testing.T) {
	for _, stats := range []repair.Stats{{Undecided: 2}, {Objects: repair.ObjectCounts{Damaged: 2}}, {Queued: 2, Disputed: 2}} {
		_, k, o := newSingleNode(t, erasure.Scheme{K: 4, M: 2}, 6)
		k.stats = stats
		s := o.Status(t.Context())
		if s.Redundancy.Full || s.repaired != (stats.Queued == 0) || len(s.Trouble) != 1 || !strings.Contains(s.Trouble[0], "scrub --deep") {
			t.Errorf("%+v: full %v, repaired %v, %q", stats, s.Redundancy.Full, s.repaired, s.Trouble)
		}
	}
}
