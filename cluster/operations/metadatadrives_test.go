package operations

import (
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// firstMetadataDrive is the index, within its node, of the first metadata drive of a fakeCluster.
const firstMetadataDrive = 10

// newClusterWithMetadataDrives returns a 4+2 cluster whose groups have their planned members.
func newClusterWithMetadataDrives(t *testing.T, nodes, data, metadata int) *fakeCluster {
	return newCappedCluster(t, erasure.Scheme{K: 4, M: 2}, nodes, data, metadata)
}

// newCappedCluster returns a cluster whose groups have their planned members, with at most five voters.
func newCappedCluster(t *testing.T, scheme erasure.Scheme, nodes, data, metadata int) *fakeCluster {
	c := newFakeCluster(t, scheme, slices.Repeat([]int{data}, nodes))
	for n := range nodes {
		for d := range metadata {
			node, drive := nodeID(n), driveID(n, firstMetadataDrive+d)
			c.mustApply(&metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{Drive: &metapb.Drive{
				Id: drive[:], Node: node[:], Path: "/ssd" + drive.String(), CapacityBytes: 1000, Metadata: true}}}})
		}
	}
	view := c.View()
	view.MaxVoters = 5
	drives := shardmove.NewDriveSet(view)
	numVoters, copies := drives.DesiredReplicaCounts()
	for i := range c.status {
		g := &c.status[i]
		voters, standbys := drives.PlanRoles(g, numVoters, copies, func(id.Drive) bool { return true })
		g.Leader, g.Members = voters[0], nil
		for n, d := range slices.Concat(voters, standbys) {
			g.Members = append(g.Members, raftgroup.MemberStatus{RaftID: uint64(n + 1), Drive: d, Voter: n < len(voters), Standby: n >= len(voters), Active: true, Match: 1})
		}
	}
	return c
}

func TestToleranceCoversBothKindsOfDrive(t *testing.T) {
	for _, c := range []struct {
		name                         string
		nodes, data, metadata        int
		kill                         []id.Drive
		anyDrive, onData, onMetadata Tolerance
	}{
		{"one metadata drive", 1, 6, 1, nil, newTolerance(0, 0), newTolerance(2, 1), newTolerance(0, 0)},
		{"two metadata drives", 1, 6, 2, nil, newTolerance(1, 1), newTolerance(2, 1), newTolerance(1, 1)},
		{"four nodes", 4, 2, 1, nil, newTolerance(1, 1), newTolerance(2, 3), newTolerance(1, 1)},
		{"four nodes, a metadata drive failed", 4, 2, 1, []id.Drive{driveID(0, firstMetadataDrive)}, newTolerance(0, 0), newTolerance(2, 3), newTolerance(0, 0)},
		{"four nodes, a data drive failed", 4, 2, 1, []id.Drive{driveID(0, 0)}, newTolerance(1, 1), newTolerance(1, 2), newTolerance(1, 1)},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newClusterWithMetadataDrives(t, c.nodes, c.data, c.metadata)
			w.kill(c.kill...)
			got := computeTolerance(t, w, false)
			if got.Drives != c.anyDrive || *got.DataDrives != c.onData || *got.MetadataDrives != c.onMetadata {
				t.Errorf("any drive %+v, data drives %+v, metadata drives %+v", got.Drives, *got.DataDrives, *got.MetadataDrives)
			}
		})
	}
}

func TestFiveVotersLimitTheTolerance(t *testing.T) {
	got := computeTolerance(t, newCappedCluster(t, erasure.Scheme{K: 6, M: 4}, 10, 1, 1), false)
	if two := newTolerance(2, 2); got.Drives != two || *got.Nodes != two || *got.MetadataDrives != two || got.DataDrives.Reads != 4 {
		t.Errorf("any drive %+v, nodes %+v, data drives %+v, metadata drives %+v", got.Drives, *got.Nodes, *got.DataDrives, *got.MetadataDrives)
	}
}

func TestCapacityExcludesMetadataDrives(t *testing.T) {
	plain := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{6}).newOperator(nil).Status(t.Context())
	s := newClusterWithMetadataDrives(t, 1, 6, 2).newOperator(nil).Status(t.Context())
	if s.Capacity != plain.Capacity || s.Metadata.Drives != 2 || s.Metadata.Total != 2000 {
		t.Errorf("capacity %+v, want %+v; metadata %+v", s.Capacity, plain.Capacity, s.Metadata)
	}
	if plain.Metadata != nil || plain.Redundancy.MayFail.DataDrives != nil {
		t.Errorf("status without metadata drives: %+v", plain)
	}
}

func TestLaggingStandbyIsReported(t *testing.T) {
	w := newClusterWithMetadataDrives(t, 1, 6, 1)
	if s := w.newOperator(nil).Status(t.Context()); s.Metadata.lacksCopies() || len(s.dataProblems) > 0 {
		t.Fatalf("%+v, %q", s.Metadata, s.dataProblems)
	}
	w.status[2].Members[1].Lag = time.Minute
	s := w.newOperator(nil).Status(t.Context())
	if s.Redundancy.Full || s.Metadata.Copies != 2 || s.Metadata.LagMs != 60_000 || !strings.Contains(strings.Join(s.Trouble, "\n"), "1 of 5 metadata groups have fewer than 3") {
		t.Errorf("%+v, %q", s.Metadata, s.Trouble)
	}
}

func TestMetadataDriveIsReportedBeforeItIsFull(t *testing.T) {
	cs := newClusterWithMetadataDrives(t, 1, 6, 1).newOperator(nil).cachedState(t.Context())
	for free, want := range map[int64]int{260: 0, 250: 1} {
		for i := range cs.View.Drives {
			cs.View.Drives[i].Status.FreeBytes = free
		}
		var got health.List
		for i := range cs.View.Drives {
			cs.addDriveWarnings(&got, &cs.View.Drives[i])
		}
		if len(got) != want {
			t.Errorf("with %d of 1000 bytes free: %q", free, got)
		}
	}
}

func TestMetadataDriveDoesNotStandInForDataDrive(t *testing.T) {
	cs := newClusterWithMetadataDrives(t, 1, 6, 1).newOperator(nil).cachedState(t.Context())
	if cs.checkEnoughDrives(map[id.Drive]bool{driveID(0, 0): true}) == nil || cs.CanRebuild(driveID(0, 0)) {
		t.Error("five data drives are accepted for scheme 4+2")
	}
	if err := cs.checkEnoughDrives(map[id.Drive]bool{driveID(0, firstMetadataDrive): true}); err != nil {
		t.Errorf("draining the metadata drive: %v", err)
	}
}

func TestSchemeChangeWaitsForStandbys(t *testing.T) {
	w := newClusterWithMetadataDrives(t, 1, 6, 1)
	g := &w.status[1]
	planned, lagging := g.Members, slices.Clone(g.Members)
	lagging[len(lagging)-1].Lag = time.Minute
	for name, c := range map[string]struct {
		members []raftgroup.MemberStatus
		left    int
	}{"as planned": {planned, 0}, "a standby is missing": {planned[:len(planned)-1], 1}, "a standby lags": {lagging, 1}} {
		g.Members = c.members
		cs := clusterState{DriveSet: shardmove.NewDriveSet(w.View()), groups: w.status}
		if _, left := cs.replicaProgress(); left != c.left {
			t.Errorf("%s: %d groups are left, want %d", name, left, c.left)
		}
	}
}

func TestUninformedVoterLimitsToleranceOfItsKindOfDrive(t *testing.T) {
	w := newClusterWithMetadataDrives(t, 1, 6, 1)
	m := &w.status[2].Members[1]
	m.Voter, m.Standby, m.Uninformed = true, false, true
	if got := computeTolerance(t, w, false).DataDrives; got.Reads != 0 {
		t.Errorf("one of two voters is on a data drive, but %d data drives may fail", got.Reads)
	}
}
