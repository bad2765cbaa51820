package operations

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

func newTolerance(reads, writes int) Tolerance { return Tolerance{Reads: reads, Writes: writes} }

func computeTolerance(t *testing.T, w *fakeCluster, queued bool) MayFail {
	t.Helper()
	return w.newOperator(nil).cachedState(t.Context()).faultTolerance(queued)
}

func TestFaultToleranceMatchesScheme(t *testing.T) {
	for _, c := range []struct {
		name     string
		scheme   erasure.Scheme
		perNode  []int
		replicas int
		zones    []string
		kill     []id.Drive
		queued   bool
		drives   Tolerance
		nodes    *Tolerance
		zone     *Tolerance
	}{
		{name: "one drive", scheme: erasure.Scheme{K: 1}, perNode: []int{1}, replicas: 1, drives: newTolerance(0, 0)},
		{name: "six drives of one node", scheme: erasure.Scheme{K: 4, M: 2}, perNode: []int{6}, replicas: 5, drives: newTolerance(2, 1)},
		{name: "four nodes", scheme: erasure.Scheme{K: 2, M: 2}, perNode: []int{1, 1, 1, 1}, replicas: 3, drives: newTolerance(1, 1), nodes: new(newTolerance(1, 1))},
		{name: "four nodes of two drives", scheme: erasure.Scheme{K: 5, M: 3}, perNode: []int{2, 2, 2, 2}, replicas: 7, drives: newTolerance(3, 2), nodes: new(newTolerance(1, 1))},
		{name: "four nodes of two drives, and fronts", scheme: erasure.Scheme{K: 5, M: 3}, perNode: []int{2, 2, 2, 2, 0, 0}, replicas: 7, drives: newTolerance(3, 2), nodes: new(newTolerance(1, 1))},
		{name: "one of them dead", scheme: erasure.Scheme{K: 5, M: 3}, perNode: []int{2, 2, 2, 2}, replicas: 7, kill: []id.Drive{driveID(2, 0), driveID(2, 1)}, drives: newTolerance(1, 0), nodes: new(newTolerance(0, 0))},
		{name: "data waits for repair", scheme: erasure.Scheme{K: 4, M: 2}, perNode: []int{6}, replicas: 5, queued: true, drives: newTolerance(1, 1)},
		{name: "too many dead", scheme: erasure.Scheme{K: 4, M: 2}, perNode: []int{6}, replicas: 5, kill: []id.Drive{driveID(0, 0), driveID(0, 1), driveID(0, 2)}, drives: newTolerance(-1, -1)},
		{name: "three zones of two nodes", scheme: erasure.Scheme{K: 4, M: 2}, perNode: []int{1, 1, 1, 1, 1, 1}, replicas: 5, zones: []string{"x", "y", "z"}, drives: newTolerance(2, 1), nodes: new(newTolerance(2, 1)), zone: new(newTolerance(1, 0))},
		{name: "a spare drive a node", scheme: erasure.Scheme{K: 2, M: 2}, perNode: []int{2, 2, 2, 2}, replicas: 3, drives: newTolerance(1, 1), nodes: new(newTolerance(1, 1))},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newFakeCluster(t, c.scheme, c.perNode, c.zones...)
			w.assignReplicas(c.replicas)
			w.kill(c.kill...)
			got := computeTolerance(t, w, c.queued)
			for what, both := range map[string][2]*Tolerance{"drives": {&got.Drives, &c.drives}, "nodes": {got.Nodes, c.nodes}, "zones": {got.Zones, c.zone}} {
				if (both[0] == nil) != (both[1] == nil) || both[0] != nil && *both[0] != *both[1] {
					t.Errorf("%s: %+v, want %+v", what, both[0], both[1])
				}
			}
		})
	}
}

func TestLeaderlessGroupHasNoTolerance(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{1, 1, 1, 1})
	w.status[2] = raftgroup.GroupStatus{Group: 2}
	if got := computeTolerance(t, w, false); got.Drives != newTolerance(-1, -1) {
		t.Errorf("%+v", got.Drives)
	}
}

func TestOfflineVotersCountBeforeTheLeaderNotices(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 1, M: 2}, []int{1, 1, 1})
	for n, want := range []int{0, -1} {
		w.dead[driveID(n+1, 0)] = true // its replicas stay active
		if got := computeTolerance(t, w, false); got.Drives.Reads != want {
			t.Errorf("%d drives offline: %+v", n+1, got.Drives)
		}
	}
}

// TestFaultToleranceHoldsForAllFailureSets fails every set of drives, nodes and zones within the
// reported tolerance of random clusters. All sampled data must keep k shards, and every group its
// quorum.
func TestFaultToleranceHoldsForAllFailureSets(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			w, all := newRandomCluster(t, rng)
			placed := samplePlacements(w, 60)
			for range rng.IntN(3) { // start with some drives offline
				w.kill(all[rng.IntN(len(all))])
			}
			may := computeTolerance(t, w, false)
			p := w.newOperator(nil).cachedState(t.Context())
			for what, c := range map[string]struct {
				of failureDomain
				t  *Tolerance
			}{"drive": {driveDomain, &may.Drives}, "node": {nodeDomain, may.Nodes}, "zone": {zoneDomain, may.Zones}} {
				if c.t == nil {
					continue
				}
				checkFailureSets(t, p, placed, what, c.of, *c.t)
			}
		})
	}
}

func newRandomCluster(t *testing.T, rng *rand.Rand) (*fakeCluster, []id.Drive) {
	perNode := make([]int, 1+rng.IntN(6))
	total := 0
	for i := range perNode {
		perNode[i] = 1 + rng.IntN(3)
		total += perNode[i]
	}
	for total < 4 {
		perNode[0]++
		total++
	}
	n := 4 + rng.IntN(total-3)
	m := 1 + rng.IntN(n/2)
	var zones []string
	if rng.IntN(2) == 0 {
		zones = []string{"x", "y", "z"}
	}
	w := newFakeCluster(t, erasure.Scheme{K: n - m, M: m}, perNode, zones...)
	w.assignReplicas(replica.ReplicationFactor(total, m))
	var all []id.Drive
	for n, drives := range perNode {
		for d := range drives {
			all = append(all, driveID(n, d))
		}
	}
	return w, all
}

// samplePlacements returns the drives that placement chooses for a number of data IDs.
func samplePlacements(w *fakeCluster, pieces int) (all [][]id.Drive) {
	v := w.View()
	for n := range pieces {
		var data id.Data
		binary.BigEndian.PutUint64(data[4:], uint64(n)*0x9E3779B97F4A7C15)
		drives, _ := placement.Choose(v.Candidates(), data, v.Scheme.Shards(), v.Scheme.M)
		all = append(all, drives)
	}
	return all
}

// checkFailureSets verifies the tolerance against every subset of failure domains.
func checkFailureSets(t *testing.T, p *clusterState, placed [][]id.Drive, domainName string, domain failureDomain, tolerance Tolerance) {
	t.Helper()
	units := map[string][]id.Drive{}
	for _, d := range p.filterDrives(func(d *cluster.DriveView) bool { return p.Alive(d.ID) }) {
		units[domain.of(d)] = append(units[domain.of(d)], d.ID)
	}
	names := slices.Sorted(maps.Keys(units))
	for set := range 1 << len(names) {
		dead := map[id.Drive]bool{}
		size := 0
		for i, name := range names {
			if set>>i&1 == 1 {
				size++
				for _, d := range units[name] {
					dead[d] = true
				}
			}
		}
		gone := func(d id.Drive) bool { return dead[d] || !p.Alive(d) }
		if size <= tolerance.Reads && !allReadable(p, placed, gone) {
			t.Fatalf("any %d %ss may fail for reads, but not %v (%s)", tolerance.Reads, domainName, dead, p.View.Scheme)
		}
		if (size <= tolerance.Reads || size <= tolerance.Writes) && !allGroupsHaveQuorum(p, gone) {
			t.Fatalf("any %d %ss may fail, but groups stop without %v", size, domainName, dead)
		}
		if size <= tolerance.Writes {
			left := len(p.filterDrives(func(d *cluster.DriveView) bool { return !gone(d.ID) && p.Disposition(d.ID) == shardmove.Staying }))
			if want := p.View.Scheme.K + min(1, p.View.Scheme.M); left < want {
				t.Fatalf("any %d %ss may fail for writes, but without %v there are %d drives and %d are needed", tolerance.Writes, domainName, dead, left, want)
			}
		}
	}
}

func allReadable(p *clusterState, placed [][]id.Drive, gone func(id.Drive) bool) bool {
	for _, drives := range placed {
		left := 0
		for _, d := range drives {
			if !d.IsZero() && !gone(d) {
				left++
			}
		}
		if left < p.View.Scheme.K {
			return false
		}
	}
	return true
}

func allGroupsHaveQuorum(p *clusterState, gone func(id.Drive) bool) bool {
	for i := range p.groups {
		left := 0
		for _, m := range p.groups[i].Members {
			if m.Active && !gone(m.Drive) {
				left++
			}
		}
		if left <= len(p.groups[i].Members)/2 {
			return false
		}
	}
	return true
}

func TestLostDriveReducesToleranceUntilRebuilt(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{7})
	w.assignReplicas(5)
	o, d := w.newOperator(nil), driveID(0, 6)
	w.kill(d)
	w.removeReplicas(d)
	if err := o.setDriveState(t.Context(), d, false, metapb.Drive_GONE); err != nil {
		t.Fatal(err)
	}
	if got := computeTolerance(t, w, false); got.Drives.Reads != 1 {
		t.Errorf("while it is rebuilt: %+v", got.Drives)
	}
	if err := o.setDriveState(t.Context(), d, false, metapb.Drive_RETIRED); err != nil {
		t.Fatal(err)
	}
	w.assignReplicas(5)
	if got := computeTolerance(t, w, false); got.Drives.Reads != 2 {
		t.Errorf("when it is: %+v", got.Drives)
	}
}

func TestUnplaceableShardsReduceTolerance(t *testing.T) {
	w := newFakeCluster(t, erasure.Scheme{K: 4, M: 2}, []int{6})
	w.assignReplicas(5)
	if err := w.newOperator(nil).setDriveState(t.Context(), driveID(0, 5), true, metapb.Drive_RETIRED); err != nil {
		t.Fatal(err)
	}
	w.assignReplicas(5)
	if got := computeTolerance(t, w, false); got.Drives.Reads != 1 {
		t.Errorf("five drives for six shards: %+v", got.Drives)
	}
}
