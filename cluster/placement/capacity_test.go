package placement

import (
	"math"
	"testing"

	"holdfast/internal/id"
)

// The estimate is compared with filling the drives through Choose, one unit per shard.
func TestCapacityMatchesChoose(t *testing.T) {
	for _, c := range []struct {
		name  string
		n, m  int
		zones int
		nodes [][]int64
	}{
		{"equal", 6, 2, 1, [][]int64{{500, 500}, {500, 500}, {500, 500}, {500, 500}}},
		{"two small drives", 4, 2, 1, [][]int64{{100, 100, 5000, 5000}}},
		{"one large node", 4, 2, 1, [][]int64{{300}, {300}, {300}, {3000, 3000, 3000}}},
		{"two sizes", 8, 2, 1, [][]int64{{400, 400, 400, 400, 400, 400, 1600, 1600, 1600, 1600, 1600, 1600}}},
		{"zones", 6, 2, 3, [][]int64{{300, 600}, {900, 900}, {500, 500}, {200, 800}, {1000}}},
	} {
		var pools []Pool
		var drives []Candidate
		free := map[id.Drive]int64{}
		for n, sizes := range c.nodes {
			for d, size := range sizes {
				drive := Candidate{ID: id.Drive{1, byte(n), byte(d)}, Node: id.Node{byte(n)},
					Zone: string(rune('a' + n%c.zones)), Weight: float64(size), Healthy: true}
				pools, drives = append(pools, Pool{Drives: []Candidate{drive}, Free: size}), append(drives, drive)
				free[drive.ID] = size
			}
		}
		placed := 0
		for ; ; placed++ {
			chosen, _ := Choose(drives, id.Data{byte(placed), byte(placed >> 8)}, c.n, c.m)
			if chosen[c.n-1].IsZero() {
				break
			}
			for _, d := range chosen {
				free[d]--
			}
			for i := range drives {
				drives[i].Healthy = free[drives[i].ID] > 0
			}
		}
		if got := Capacity(pools, c.n, c.m); math.Abs(float64(got)/float64(placed)-1) > 0.07 {
			t.Errorf("%s: estimated %d, but Choose placed %d", c.name, got, placed)
		}
	}
}

func TestCapacityCountsSharedPoolOnce(t *testing.T) {
	pool := Pool{Free: 4000}
	for i := range 4 {
		pool.Drives = append(pool.Drives, Candidate{ID: id.Drive{1, byte(i)}, Weight: 1, Healthy: true})
	}
	if got := Capacity([]Pool{pool}, 4, 2); got != 1000 {
		t.Errorf("got %d, want 1000", got)
	}
}
