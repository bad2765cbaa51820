package placement

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
)

func dataID(n int) id.Data {
	var d id.Data
	binary.BigEndian.PutUint64(d[8:], uint64(n)*0x9E3779B97F4A7C15)
	return d
}

// makeCluster returns candidates of weight 1 for the given numbers of zones, nodes per zone and
// drives per node.
func makeCluster(zones, nodes, drives int) []Candidate {
	var all []Candidate
	for z := range zones {
		for n := range nodes {
			for d := range drives {
				all = append(all, Candidate{
					ID: id.Drive{byte(z + 1), byte(n + 1), byte(d + 1)}, Zone: fmt.Sprint("zone", z),
					Node: id.Node{byte(z + 1), byte(n + 1)}, Weight: 1, Healthy: true,
				})
			}
		}
	}
	return all
}

func countShardsPerDrive(drives []Candidate, ids, n int) map[id.Drive]int {
	c := map[id.Drive]int{}
	for i := range ids {
		chosen, _ := Choose(drives, dataID(i), n, 2)
		for _, d := range chosen {
			c[d]++
		}
	}
	return c
}

func TestShardCountsFollowWeights(t *testing.T) {
	const ids = 40_000
	drives := makeCluster(1, 1, 20)
	total := 0.0
	for i := range drives {
		drives[i].Weight = float64(1 + i%3) // 1, 2 and 3 TB
		total += drives[i].Weight
	}
	// With one shard per ID, the distribution is exactly proportional. With more, heavy drives get
	// slightly less because no drive holds two shards of an ID, but equal drives stay equal.
	for d, n := range countShardsPerDrive(drives, ids, 1) {
		i := slices.IndexFunc(drives, func(c Candidate) bool { return c.ID == d })
		want := ids * drives[i].Weight / total
		if math.Abs(float64(n)-want) > 5*math.Sqrt(want) {
			t.Errorf("a drive of weight %v got %d shards, want %.0f", drives[i].Weight, n, want)
		}
	}
	for i := range drives {
		drives[i].Weight = 7
	}
	for d, n := range countShardsPerDrive(drives, ids, 6) {
		if want := float64(ids) * 6 / 20; math.Abs(float64(n)-want) > 0.03*want {
			t.Errorf("drive %s got %d shards, want %.0f", d, n, want)
		}
	}
}

func TestEqualZonesAreFilledEqually(t *testing.T) {
	for _, c := range [][]Candidate{makeCluster(3, 2, 2), makeCluster(1, 4, 2), makeCluster(4, 1, 3), makeCluster(1, 1, 6)} {
		const ids = 20_000
		n := min(6, len(c))
		for d, got := range countShardsPerDrive(c, ids, n) {
			if want := float64(ids*n) / float64(len(c)); math.Abs(float64(got)-want) > 0.04*want {
				t.Errorf("%d drives: drive %s got %d shards, want %.0f", len(c), d, got, want)
			}
		}
	}
}

// The shard counts of any two domains differ by at most one unless a domain runs out of drives. No
// drive gets two shards.
func TestShardsSpreadOverZonesThenNodesThenDrives(t *testing.T) {
	for _, c := range []struct{ zones, nodes, drives, n int }{
		{3, 3, 2, 6}, {2, 2, 4, 6}, {1, 4, 2, 8}, {6, 1, 1, 6}, {4, 2, 2, 10}, {1, 1, 8, 6}, {3, 1, 4, 12}, {2, 3, 2, 12},
	} {
		drives := makeCluster(c.zones, c.nodes, c.drives)
		for i := range 500 {
			chosen, spares := Choose(drives, dataID(i), c.n, 2)
			seen := map[id.Drive]bool{}
			zones, nodes := map[byte]int{}, map[[2]byte]int{}
			for _, d := range chosen {
				zones[d[0]]++
				nodes[[2]byte{d[0], d[1]}]++
			}
			for _, d := range slices.Concat(chosen, spares) {
				if d.IsZero() || seen[d] {
					t.Fatalf("%+v: %v, %v", c, chosen, spares)
				}
				seen[d] = true
			}
			if lo, hi := c.n/c.zones, (c.n+c.zones-1)/c.zones; len(zones) != min(c.n, c.zones) || !allWithin(zones, lo, hi) {
				t.Fatalf("%+v: zones %v", c, zones)
			}
			perZone := (c.n + c.zones - 1) / c.zones
			if !allWithin(nodes, 1, (perZone+c.nodes-1)/c.nodes) {
				t.Fatalf("%+v: nodes %v", c, nodes)
			}
		}
	}
}

func allWithin[K comparable](m map[K]int, lo, hi int) bool {
	for _, n := range m {
		if n < lo || n > hi {
			return false
		}
	}
	return true
}

// All drives of a zone with few drives must be used.
func TestSmallZoneIsFullyUsed(t *testing.T) {
	drives := append(makeCluster(1, 5, 2), Candidate{ID: id.Drive{9, 1, 1}, Zone: "small", Node: id.Node{9}, Weight: 0.1, Healthy: true})
	for i := range 200 {
		chosen, _ := Choose(drives, dataID(i), 6, 2)
		if !slices.Contains(chosen, id.Drive{9, 1, 1}) || slices.Contains(chosen, id.Drive{}) {
			t.Fatal(chosen)
		}
	}
}

// A node in its own zone joins four nodes without a zone. Spreading by zone alone would give it
// half of all shards.
func TestSingleNodeZoneLossIsTolerated(t *testing.T) {
	drives := slices.Concat(makeCluster(1, 4, 2), makeCluster(2, 1, 4)[4:])
	onNew := func(drives []id.Drive) (n int) {
		for _, d := range drives {
			if d[0] == 2 {
				n++
			}
		}
		return n
	}
	for i := range 500 {
		if chosen, _ := Choose(drives, dataID(i), 8, 3); onNew(chosen) != 3 {
			t.Fatalf("%d of 8 shards are on the new node, want 3: %v", onNew(chosen), chosen)
		}
	}
	for group, replicas := range ReplicaPlan(drives, groupsPerRound, 7) {
		if onNew(replicas) != 3 {
			t.Fatalf("%d of 7 replicas of group %d are on the new node, want 3", onNew(replicas), group)
		}
	}
}

// If spreading by zone already tolerates the loss of any node, the per-node limit must not change
// the placement.
func TestNodeLimitAppliesOnlyWhenNeeded(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	bounded := 0
	for range 2000 {
		var drives []Candidate
		for n := range 2 + rng.IntN(8) {
			zone := fmt.Sprint(rng.IntN(4))
			for d := range 1 + rng.IntN(4) {
				drives = append(drives, Candidate{ID: id.Drive{1, byte(n), byte(d)}, Zone: zone, Node: id.Node{byte(n)}, Weight: 1, Healthy: true})
			}
		}
		n := 2 + rng.IntN(12)
		m := rng.IntN(n)
		data := dataID(rng.Int())
		was, _ := Choose(drives, data, n, n)
		now, _ := Choose(drives, data, n, m)
		onNode := map[byte]int{}
		for _, d := range was {
			if !d.IsZero() {
				onNode[d[1]]++
			}
		}
		switch same := slices.Equal(was, now); {
		case maxValue(onNode) <= max(1, m) && !same:
			t.Fatalf("%d shards of which %d may be lost: %v, and by zones alone %v", n, m, now, was)
		case !same:
			bounded++
		}
	}
	if bounded == 0 {
		t.Error("the per-node limit never applied")
	}
}

func TestIneligibleDrivesAreNotChosen(t *testing.T) {
	drives := makeCluster(1, 3, 2)
	drives[0].Healthy = false
	drives[3].Weight = 0
	drives[4].Weight = math.NaN()
	for i := range 200 {
		chosen, spares := Choose(drives, dataID(i), 5, 2)
		fit := 0
		for _, d := range append(chosen, spares...) {
			if !d.IsZero() {
				fit++
			}
			if d == drives[0].ID || d == drives[3].ID || d == drives[4].ID {
				t.Fatalf("%s was chosen", d)
			}
		}
		if len(chosen) != 5 || fit != 3 || !chosen[3].IsZero() || !chosen[4].IsZero() || len(spares) != 0 {
			t.Fatalf("chosen %v, spares %v", chosen, spares)
		}
	}
	for _, n := range []int{0, -1} {
		if chosen, spares := Choose(drives, dataID(1), n, 2); chosen != nil || spares != nil {
			t.Error("Choose returned drives for n <= 0")
		}
	}
	if chosen, spares := Choose(nil, dataID(1), 3, 2); len(chosen) != 3 || len(spares) != 0 {
		t.Error("unexpected result without candidates")
	}
}

// Front nodes learn about drives in different orders.
func TestChooseIgnoresCandidateOrder(t *testing.T) {
	drives := makeCluster(3, 3, 3)
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range 300 {
		want, wantSpares := Choose(drives, dataID(i), 6, 2)
		shuffled := slices.Clone(drives)
		rng.Shuffle(len(shuffled), func(a, b int) { shuffled[a], shuffled[b] = shuffled[b], shuffled[a] })
		got, gotSpares := Choose(shuffled, dataID(i), 6, 2)
		if !slices.Equal(got, want) || !slices.Equal(gotSpares, wantSpares) {
			t.Fatalf("%v, %v", got, want)
		}
	}
}

// movedFraction returns the fraction of shards that move when the candidates change from before to
// after.
func movedFraction(before, after []Candidate, n int) float64 {
	const ids = 5000
	sum := 0
	for i := range ids {
		a, _ := Choose(before, dataID(i), n, 2)
		b, _ := Choose(after, dataID(i), n, 2)
		for _, d := range b {
			if !slices.Contains(a, d) {
				sum++
			}
		}
	}
	return float64(sum) / (ids * float64(n))
}

// With one zone and one node, only the shards of the added or removed drive move. With several
// zones, spreading can force a second shard to move.
func TestFewShardsMoveWhenDriveIsAddedOrRemoved(t *testing.T) {
	slowtest.Integration(t)
	for _, c := range []struct {
		zones, nodes, drives int
		slack                float64
	}{{1, 1, 10, 1.1}, {1, 10, 1, 1.1}, {5, 1, 2, 1.5}, {3, 2, 2, 1.5}, {1, 4, 3, 1.5}} {
		all := makeCluster(c.zones, c.nodes, c.drives)
		for _, victim := range []int{0, len(all) / 2, len(all) - 1} {
			fewer := slices.Delete(slices.Clone(all), victim, victim+1)
			share := 1 / float64(len(all))
			if got := movedFraction(all, fewer, 5); got > c.slack*share || got < 0.7*share {
				t.Errorf("%+v: %.3f of the shards move when drive %d of %d is removed, want %.3f", c, got, victim, len(all), share)
			}
			if got := movedFraction(fewer, all, 5); got > c.slack*share || got < 0.7*share {
				t.Errorf("%+v: %.3f of the shards move when a drive is added to %d, want %.3f", c, got, len(fewer), share)
			}
		}
	}
}

// With a single failure domain, removing a chosen drive promotes the first spare and leaves the
// other drives unchanged.
func TestFirstSpareMatchesReplacementDrive(t *testing.T) {
	drives := makeCluster(1, 1, 12)
	for i := range 300 {
		chosen, spares := Choose(drives, dataID(i), 6, 2)
		if len(spares) != MaxSpares {
			t.Fatal(spares)
		}
		without := slices.DeleteFunc(slices.Clone(drives), func(c Candidate) bool { return c.ID == chosen[2] })
		next, _ := Choose(without, dataID(i), 6, 2)
		want := slices.Concat(chosen[:2], chosen[3:], spares[:1])
		if !slices.Equal(next, want) {
			t.Fatalf("%v, want %v", next, want)
		}
	}
}

func BenchmarkChoose(b *testing.B) {
	for _, c := range [][]Candidate{makeCluster(1, 1, 6), makeCluster(4, 4, 4), makeCluster(8, 16, 8)} {
		b.Run(fmt.Sprint(len(c)), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				Choose(c, dataID(b.N), 6, 2)
			}
		})
	}
}
