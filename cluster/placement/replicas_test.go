package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/internal/id"
)

const testGroups = 17

// makeRandomIDCluster is like makeCluster, but uses random drive IDs as a real cluster does.
func makeRandomIDCluster(rng *rand.Rand, zones, nodes, drives int) []Candidate {
	all := makeCluster(zones, nodes, drives)
	for i := range all {
		for j := range all[i].ID {
			all[i].ID[j] = byte(rng.Uint32())
		}
	}
	return all
}

func replicasPerDrive(plan [][]id.Drive) map[id.Drive]int {
	n := map[id.Drive]int{}
	for _, drives := range plan {
		for _, d := range drives {
			n[d]++
		}
	}
	return n
}

// countNewReplicas counts the replicas in after that are on a drive where their group had none in
// before.
func countNewReplicas(before, after [][]id.Drive) (n int) {
	for g := range after {
		for _, d := range after[g] {
			if !slices.Contains(before[g], d) {
				n++
			}
		}
	}
	return n
}

type clusterShape struct{ zones, nodes, drives, factor int }

func clusterShapes() []clusterShape {
	return []clusterShape{{1, 4, 1, 3}, {1, 6, 1, 5}, {1, 4, 2, 7}, {1, 3, 4, 9}, {1, 1, 6, 5}, {3, 2, 2, 5}, {1, 8, 4, 5}, {2, 3, 2, 5}}
}

func TestReplicasSpreadOverZonesThenNodesThenDrives(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, s := range clusterShapes() {
		drives := makeRandomIDCluster(rng, s.zones, s.nodes, s.drives)
		at := map[id.Drive]Candidate{}
		for _, c := range drives {
			at[c.ID] = c
		}
		for g, replicas := range ReplicaPlan(drives, 3*testGroups, s.factor) {
			zones, nodes, seen := map[string]int{}, map[id.Node]int{}, map[id.Drive]bool{}
			for _, d := range replicas {
				zones[at[d].Zone]++
				nodes[at[d].Node]++
				seen[d] = true
			}
			perZone := (s.factor + s.zones - 1) / s.zones
			if len(seen) != s.factor || !allWithin(zones, s.factor/s.zones, perZone) || !allWithin(nodes, 1, (perZone+s.nodes-1)/s.nodes) {
				t.Fatalf("%+v: group %d: %v: zones %v, nodes %v", s, g, replicas, zones, nodes)
			}
		}
	}
}

// A drive may deviate from its share only as far as spreading across nodes requires. No node may
// lead more than one group above its share.
func TestReplicasAreBalanced(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	for _, s := range clusterShapes() {
		for range 20 {
			drives := makeRandomIDCluster(rng, s.zones, s.nodes, s.drives)
			plan := ReplicaPlan(drives, testGroups, s.factor)
			share := float64(testGroups*s.factor) / float64(len(drives))
			n := replicasPerDrive(plan)
			for _, c := range drives {
				if got := float64(n[c.ID]); got > share+4 || got < share-4 {
					t.Errorf("%+v: a drive has %v replicas, its share is %.1f", s, got, share)
				}
			}
			leads := map[id.Node]int{}
			for _, replicas := range plan {
				leads[nodeOf(drives, replicas[0])]++
			}
			nodes := s.zones * s.nodes
			if !allWithin(leads, min(1, testGroups/nodes-1), (testGroups+nodes-1)/nodes+1) || nodes <= 6 && len(leads) < nodes {
				t.Errorf("%+v: %d nodes lead %v of %d groups", s, nodes, leads, testGroups)
			}
		}
	}
}

func nodeOf(drives []Candidate, d id.Drive) id.Node {
	return drives[slices.IndexFunc(drives, func(c Candidate) bool { return c.ID == d })].Node
}

// The number of moves is compared with the minimum that the new shares require.
func TestFewReplicasMoveWhenDrivesChange(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 6))
	for _, s := range clusterShapes() {
		joined, least, left, lost := 0, 0, 0, 0
		for range 20 {
			all := makeRandomIDCluster(rng, s.zones, s.nodes+1, s.drives)
			last := all[len(all)-1].Node
			fewer := slices.DeleteFunc(slices.Clone(all), func(c Candidate) bool { return c.Node == last })
			before, after := ReplicaPlan(fewer, testGroups, s.factor), ReplicaPlan(all, testGroups, s.factor)
			joined += countNewReplicas(before, after)
			was := replicasPerDrive(before)
			for d, n := range replicasPerDrive(after) {
				least += max(0, n-was[d])
			}
			without := slices.Delete(slices.Clone(all), 0, 1)
			left += countNewReplicas(after, ReplicaPlan(without, testGroups, s.factor))
			lost += replicasPerDrive(after)[all[0].ID]
		}
		t.Logf("%+v: moves relative to the minimum: %.2f when a node joins, %.2f when a drive leaves", s, float64(joined)/float64(least), float64(left)/float64(lost))
		if float64(joined) > 2*float64(least) || float64(left) > 2.5*float64(lost) {
			t.Errorf("%+v: node joins: %d replicas moved, minimum %d; drive leaves: %d moved, minimum %d", s, joined, least, left, lost)
		}
	}
}

func TestReplicasAreDeterministic(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 8))
	drives := makeRandomIDCluster(rng, 2, 3, 2)
	want := ReplicaPlan(drives, 2*testGroups, 5)
	for range 20 {
		rng.Shuffle(len(drives), func(a, b int) { drives[a], drives[b] = drives[b], drives[a] })
		for g := range want {
			if got := Replicas(drives, uint32(g), 5); !slices.Equal(got, want[g]) {
				t.Fatalf("group %d: %v, want %v", g, got, want[g])
			}
		}
	}
	drives[3].Healthy = false
	for g, replicas := range ReplicaPlan(drives, testGroups, 12) {
		if len(replicas) != 11 || slices.Contains(replicas, drives[3].ID) {
			t.Fatalf("group %d: %v", g, replicas)
		}
	}
	if got := Replicas(nil, 3, 5); len(got) != 0 {
		t.Error("Replicas returned drives without candidates")
	}
}

func BenchmarkReplicaPlan(b *testing.B) {
	for _, c := range [][]Candidate{makeCluster(1, 4, 2), makeCluster(8, 16, 8)} {
		b.Run(fmt.Sprint(len(c)), func(b *testing.B) {
			for b.Loop() {
				ReplicaPlan(c, testGroups, 5)
			}
		})
	}
}
