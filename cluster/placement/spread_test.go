package placement

import (
	"strings"
	"testing"

	"holdfast/internal/id"
)

// Warnings must be returned if and only if the loss of one zone or node is not tolerated.
func TestRedundancyWarnings(t *testing.T) {
	name := func(n id.Node) string { return string('a' + rune(n[1]) - 1) }
	// one zone with three single-drive nodes, and one with a six-drive node
	uneven := append(makeCluster(1, 3, 1), makeCluster(2, 1, 6)[6:]...)
	mixed := makeCluster(2, 2, 2)
	for i := range mixed[4:] {
		mixed[4+i].Zone = ""
	}
	for what, c := range map[string]struct {
		drives       []Candidate
		k, m, factor int
		want         []string // expected substrings of the warnings, in order
	}{
		"one node":                 {makeCluster(1, 1, 6), 4, 2, 5, nil},
		"four nodes":               {makeCluster(1, 4, 1), 2, 2, 3, nil},
		"four zones":               {makeCluster(4, 1, 2), 5, 3, 7, nil},
		"three zones":              {makeCluster(3, 2, 1), 4, 2, 5, nil},
		"no group has a leader":    {makeCluster(3, 2, 1), 4, 2, 0, nil}, // the replication factor is then unknown
		"two zones":                {makeCluster(2, 3, 1), 4, 2, 5, []string{`zone "zone0" would stop reads: it has 3 of 6 shards`, "would stop the cluster: it has 3 of 5 metadata replicas"}},
		"four nodes, two each":     {makeCluster(1, 4, 2), 4, 2, 5, nil}, // six drives remain for writes
		"three nodes, two each":    {makeCluster(1, 3, 2), 4, 2, 5, nil}, // writes use 2+2
		"two nodes, two each":      {makeCluster(1, 2, 2), 2, 2, 0, []string{"losing node a would stop writes, but not reads: the other nodes have 2 drives, and a write needs 3"}},
		"two nodes":                {makeCluster(1, 2, 3), 4, 2, 5, []string{"losing node a would stop reads: it has 3 of 6 shards, and only 2 can be missing", "losing node a would stop the cluster: it has 3 of 5 metadata replicas"}},
		"fewer drives than shards": {makeCluster(1, 5, 1), 4, 2, 5, []string{"5 can take data, and each object has 6 shards, so 1"}},
		"a large zone":             {uneven, 4, 2, 5, []string{`zone "zone0" would stop reads: it has 3 of 6 shards`, `zone "zone0" would stop the cluster`, "losing node a would stop reads: it has 3 of 6 shards"}},
		"some nodes lack a zone":   {mixed, 5, 3, 7, []string{"4 drives have no --zone", "it has 4 of 8 shards", "metadata replicas"}},
	} {
		got := RedundancyWarnings(c.drives, c.k, c.m, c.factor, name)
		if len(got) != len(c.want) {
			t.Errorf("%s: %q", what, got)
			continue
		}
		for i := range got {
			if !strings.Contains(got[i], c.want[i]) {
				t.Errorf("%s: %q, want %q", what, got[i], c.want[i])
			}
		}
	}
}

// For any data ID, the fullest zone and node must match the result of ComputeSpread.
func TestComputeSpreadMatchesChoose(t *testing.T) {
	for _, drives := range [][]Candidate{makeCluster(3, 2, 2), makeCluster(1, 4, 3), append(makeCluster(1, 4, 1), makeCluster(2, 1, 5)[5:]...)} {
		for n := 1; n <= len(drives)+1; n++ {
			s := ComputeSpread(drives, n, 2)
			for i := range 50 {
				zones, nodes, placed := map[string]int{}, map[id.Node]int{}, 0
				chosen, _ := Choose(drives, dataID(i), n, 2)
				for _, d := range chosen {
					if d.IsZero() {
						continue
					}
					placed++
					for _, c := range drives {
						if c.ID == d {
							zones[c.Zone]++
							nodes[c.Node]++
						}
					}
				}
				if maxValue(zones) != s.MaxInZone || placed != s.Placed || maxValue(nodes) != s.MaxOnNode {
					t.Fatalf("%d shards on %d drives: zones %v, nodes %v, want %+v", n, len(drives), zones, nodes, s)
				}
			}
		}
	}
}

func maxValue[K comparable](m map[K]int) (n int) {
	for _, v := range m {
		n = max(n, v)
	}
	return n
}
