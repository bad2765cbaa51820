package operations

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/datacount"
	"holdfast/cluster/rebalance"
	"holdfast/cluster/repair"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// LeaderState implements datacount.Leadership.
func (c *fakeCluster) LeaderState(uint32) (term, applied uint64) { return 1, 0 }

// countShapes raises the protocol level, and lets the groups count their data by shape.
func (c *fakeCluster) countShapes() {
	layout, err := c.store.Query(c.t.Context(), meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, n := range layout.Layout.Nodes {
		n.MinLevel, n.MaxLevel = uint32(release.Base), uint32(release.Shapes)
		c.mustApply(&metapb.Command{Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{Node: n}}})
	}
	if level := c.View().Level; level < release.Shapes {
		c.mustApply(&metapb.Command{Op: &metapb.Command_SetLevel{SetLevel: &metapb.SetLevel{IfLevel: uint32(level), Level: uint32(release.Shapes)}}})
	}
	for group := uint32(1); group <= objectGroups; group++ {
		task := datacount.Job(c, c, c, time.Now).Start(group)
		for range 2 { // for the totals and the shapes
			if err := task.Step(c.t.Context()); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}

// putData stores object number n, which has k data shards and one shard on each drive. A zero drive
// stands for a missing shard.
func (c *fakeCluster) putData(n uint64, k int, drives ...id.Drive) {
	c.t.Helper()
	p := &metapb.Placement{Layout: &metapb.Layout{K: uint32(k), M: uint32(len(drives) - k), BlockLen: 4096, Length: 1 << 20}}
	for _, d := range drives {
		p.Drives = append(p.Drives, d[:])
	}
	data := id.Data{0, 0, 0, 2, 9}
	binary.BigEndian.PutUint64(data[8:], n)
	m := &metapb.Manifest{VersionId: data[:], Size: 1 << 20, Parts: []*metapb.Part{{Number: 1, Size: 1 << 20, DataId: data[:], Placement: p}}}
	cmd := &metapb.Command{Bucket: make([]byte, id.Size), Key: fmt.Sprint(n), Op: &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: m}}}
	if _, err := c.store.Apply(c.t.Context(), 2, cmd); err != nil {
		c.t.Fatal(err)
	}
}

// newReportingOperator returns an Operator to which every live node sends the report of k.
func (c *fakeCluster) newReportingOperator(k *fakeWorker) *Operator {
	return c.newOperator(func(cfg *Config) { cfg.Repair, cfg.Rebalance, cfg.Layout = k, k, allLocal{c} })
}

// drivesOf returns the first count drives of each of the nodes.
func drivesOf(count int, nodes ...int) (drives []id.Drive) {
	for _, n := range nodes {
		for d := range count {
			drives = append(drives, driveID(n, d))
		}
	}
	return drives
}

func TestStatusReportsTheWeakestData(t *testing.T) {
	everywhere, duringOutage := drivesOf(2, 0, 1, 2, 3), append(drivesOf(2, 0, 1, 2), id.Drive{}, id.Drive{})
	for name, c := range map[string]struct {
		data          [][]id.Drive
		dead          []id.Drive
		stats         repair.Stats
		drives, nodes int
	}{
		"no data":                   {drives: 3, nodes: 1},
		"complete data":             {data: [][]id.Drive{everywhere}, drives: 3, nodes: 1},
		"a node is down":            {data: [][]id.Drive{everywhere, duringOutage}, dead: drivesOf(2, 3), stats: repair.Stats{Queued: 1}, drives: 1},
		"the node has returned":     {data: [][]id.Drive{everywhere, duringOutage}, stats: repair.Stats{Queued: 1}, drives: 1},
		"another node is down":      {data: [][]id.Drive{everywhere, duringOutage}, dead: drivesOf(2, 1), drives: -1, nodes: -1},
		"a repair is queued":        {data: [][]id.Drive{everywhere}, stats: repair.Stats{Queued: 1}, drives: 2, nodes: 1},
		"shards are inconsistent":   {data: [][]id.Drive{everywhere}, stats: repair.Stats{Queued: 1, Disputed: 1}},
		"an object is lost":         {data: [][]id.Drive{everywhere}, stats: repair.Stats{Lost: 1}, drives: -1, nodes: -1},
		"an object is unavailable":  {data: [][]id.Drive{everywhere}, stats: repair.Stats{Unavailable: 1}, drives: -1, nodes: -1},
		"a dead drive held nothing": {data: [][]id.Drive{duringOutage}, dead: drivesOf(1, 3), drives: 1},
	} {
		w := newFakeCluster(t, erasure.Scheme{K: 5, M: 3}, []int{2, 2, 2, 2})
		w.assignReplicas(7)
		w.countShapes()
		for i, drives := range c.data {
			w.putData(uint64(i), 5, drives...)
		}
		w.kill(c.dead...)
		r := w.newReportingOperator(&fakeWorker{stats: c.stats}).Status(t.Context()).Redundancy
		if r.LowerBound || r.MayFail.Drives.Reads != c.drives || r.MayFail.Nodes.Reads != c.nodes {
			t.Errorf("%s: %+v, nodes %+v; want %d drives and %d nodes", name, r, r.MayFail.Nodes, c.drives, c.nodes)
		}
	}
}

func TestKnownDamageLowersTheTolerance(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 5, M: 3}, []int{2, 2, 2, 2})
	w.assignReplicas(7)
	w.countShapes()
	w.putData(1, 5, drivesOf(2, 0, 1, 2, 3)...)
	o := w.newReportingOperator(&fakeWorker{stats: repair.Stats{Queued: 1, MostDamaged: 2}})
	if r := o.Status(t.Context()).Redundancy; !r.LowerBound || r.MayFail.Drives.Reads != 1 || r.MayFail.Nodes.Reads != 0 {
		t.Errorf("%+v, nodes %+v", r, r.MayFail.Nodes)
	}
}

func TestZoneToleranceFollowsTheData(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 1}, []int{1, 1, 1, 1, 1, 1}, "x", "y", "z")
	w.countShapes()
	w.putData(1, 2, drivesOf(1, 0, 1, 2)...)
	check := func(when string, zones int, lowerBound bool) {
		t.Helper()
		r := w.newReportingOperator(&fakeWorker{}).Status(t.Context()).Redundancy
		if r.MayFail.Zones.Reads != zones || r.LowerBound != lowerBound {
			t.Errorf("%s: %+v, zones %+v", when, r, r.MayFail.Zones)
		}
	}
	check("one shard per zone", 1, false)
	w.addDrive(1, 0, "x")
	w.assignReplicas(3)
	check("a drive has changed its zone", 0, true)
	w.countShapes()
	check("after the recount", 0, false)
}

func TestLowerBoundUsesWhatTheSurveyProves(t *testing.T) {
	for _, c := range []struct {
		survey       rebalance.Progress
		nodes, zones int
	}{
		{rebalance.Progress{}, 0, 0},
		{rebalance.Progress{Surveyed: true, Crowded: 1}, 0, 0},
		{rebalance.Progress{Surveyed: true, LeftShards: 1}, 1, 0},
		{rebalance.Progress{Surveyed: true}, 2, 1},
	} {
		w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{3, 3, 3, 3, 3, 3}, "x", "y", "z")
		w.assignReplicas(5)
		o := w.newReportingOperator(&fakeWorker{progress: c.survey})
		r := o.Status(t.Context()).Redundancy
		if may := r.MayFail; !r.LowerBound || may.Drives.Reads != 2 || may.Nodes.Reads != c.nodes || may.Zones.Reads != c.zones {
			t.Errorf("%+v: %+v, nodes %+v, zones %+v", c.survey, r, may.Nodes, may.Zones)
		}
		if u := o.UpgradeStatus(t.Context()); u.MayStop != (c.nodes > 0) {
			t.Errorf("%+v: %+v", c.survey, u)
		}
		// An upgrade stops nodes before the shapes can be counted, and must not raise a false alarm.
		w.kill(drivesOf(3, 5)...)
		if s := o.Status(t.Context()); s.Redundancy.MayFail.Drives.Reads < 0 || strings.Contains(strings.Join(s.Trouble, "\n"), "unreadable") {
			t.Errorf("%+v, without a node: %+v, %q", c.survey, s.Redundancy, s.Trouble)
		}
	}
}

func TestLostObjectDoesNotBlockAnUpgrade(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1})
	w.countShapes()
	w.putData(1, 2, drivesOf(1, 0, 1, 2, 3)...)
	w.putData(2, 2, driveID(0, 0), driveID(1, 0), id.Drive{}, id.Drive{})
	data, drive := id.Data{0, 0, 0, 2, 9, 15: 2}, driveID(1, 0)
	abandon := &metapb.SwapDrives{DataId: data[:], Swaps: []*metapb.Swap{{Index: 1, From: drive[:]}}}
	if _, err := w.store.Apply(t.Context(), 2, &metapb.Command{Op: &metapb.Command_SwapDrives{SwapDrives: abandon}}); err != nil {
		t.Fatal(err)
	}
	for lost := range int64(2) { // before and after repair has seen the record
		o := w.newReportingOperator(&fakeWorker{stats: repair.Stats{Lost: lost}})
		if u := o.UpgradeStatus(t.Context()); !u.MayStop {
			t.Errorf("%+v", u)
		}
		s := o.Status(t.Context())
		if s.Redundancy.MayFail.Drives.Reads != -1 || strings.Contains(strings.Join(s.Trouble, "\n"), "too many drives") {
			t.Errorf("%+v, %q", s.Redundancy, s.Trouble)
		}
	}
}

func TestDriveWithUnidentifiedLossesCountsAsDown(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{6})
	w.assignReplicas(5)
	w.countShapes()
	w.putData(1, 4, drivesOf(6, 0)...)
	for want, ids := range [][]string{nil, {driveID(0, 1).String()}} { // older releases do not name the drive
		o := w.newReportingOperator(&fakeWorker{})
		o.cfg.Condition = func() Condition { return Condition{DrivesWithLosses: ids} }
		o.SetLostShardsCheck(func() bool { return true })
		if got := o.Status(t.Context()).Redundancy.MayFail.Drives.Reads; got != want {
			t.Errorf("drives %v: reads tolerate %d, want %d", ids, got, want)
		}
	}
}

func TestDeadDriveThatHeldNothingIsNotDataLoss(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 1}, []int{3})
	w.assignReplicas(1)
	w.countShapes()
	w.putData(1, 1, driveID(0, 0))
	empty := driveID(0, 2)
	for i := range w.status {
		w.status[i].Leader, w.status[i].Members[0].Drive = driveID(0, 0), driveID(0, 0)
	}
	w.kill(empty)
	o := w.newReportingOperator(&fakeWorker{})
	if s := o.Status(t.Context()); s.Redundancy.MayFail.Drives.Reads != 0 {
		t.Errorf("%+v, %q", s.Redundancy, s.Trouble)
	}
	if _, err := o.RemoveDrive(t.Context(), empty.String(), true); err != nil {
		t.Error(err)
	}
	w.kill(driveID(0, 0))
	_, err := o.RemoveDrive(t.Context(), driveID(0, 0).String(), true)
	wantRejection(t, err, CodeWouldLoseData)
}

func TestForcedRemovalOfLiveDriveRespectsIncompleteData(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{8})
	w.assignReplicas(5)
	w.countShapes()
	w.putData(1, 2, driveID(0, 0), driveID(0, 1), id.Drive{}, id.Drive{})
	o := w.newReportingOperator(&fakeWorker{})
	_, err := o.RemoveDrive(t.Context(), driveID(0, 1).String(), true)
	wantRejection(t, err, CodeWouldLoseData)
	if _, err := o.RemoveDrive(t.Context(), driveID(0, 7).String(), true); err != nil {
		t.Errorf("a drive without shards of the data: %v", err)
	}
}

// TestToleranceHoldsForArbitraryPlacements stores data on random drives, regardless of the placement
// rules, and fails every set of drives, nodes and zones that the status tolerates.
func TestToleranceHoldsForArbitraryPlacements(t *testing.T) {
	for seed := range uint64(150) {
		rng := rand.New(rand.NewPCG(seed, 2))
		w, all := newRandomCluster(t, rng)
		if len(all) > 10 {
			continue // too many subsets
		}
		w.countShapes()
		scheme := w.View().Scheme
		var placed [][]id.Drive
		for n := range 1 + rng.Uint64N(3) {
			rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			drives := slices.Clone(all[:scheme.Shards()])
			clear(drives[:rng.IntN(scheme.M)])
			w.putData(n, scheme.K, drives...)
			placed = append(placed, drives)
		}
		w.kill(all[len(all)-rng.IntN(3):]...)
		o := w.newReportingOperator(&fakeWorker{})
		may, cs := o.Status(t.Context()).Redundancy.MayFail, o.cachedState(t.Context())
		for domain, tolerance := range map[failureDomain]*Tolerance{driveDomain: &may.Drives, nodeDomain: may.Nodes, zoneDomain: may.Zones} {
			if tolerance != nil {
				checkFailureSets(t, cs, placed, fmt.Sprintf("seed %d, domain %d", seed, domain), domain, Tolerance{Reads: tolerance.Reads, Writes: -1})
			}
		}
		// Without failures, the tolerance for drives must be exact.
		if !slices.ContainsFunc(cs.View.Drives, func(d cluster.DriveView) bool { return !d.Alive }) {
			want := cs.metadataTolerance(driveDomain)
			for _, drives := range placed {
				want = min(want, len(slices.DeleteFunc(drives, id.Drive.IsZero))-scheme.K)
			}
			if may.Drives.Reads != want {
				t.Errorf("seed %d: reads tolerate %d drives, want %d", seed, may.Drives.Reads, want)
			}
		}
	}
}

// The group's leader has not noticed the queued repair yet.
func TestRedundancyIsNotFullWhileShardHasNoDrive(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 5, M: 3}, []int{2, 2, 2, 2})
	w.assignReplicas(7)
	w.countShapes()
	w.putData(1, 5, append(drivesOf(2, 0, 1, 2), id.Drive{}, id.Drive{})...)
	if r := w.newReportingOperator(&fakeWorker{}).Status(t.Context()).Redundancy; r.Full {
		t.Errorf("%+v", r)
	}
}
