package planner

import (
	"slices"

	"holdfast/internal/id"
)

// The kinds of failure domain.
const (
	byDrive = iota
	byNode
	byZone
	numKinds
)

// spread holds the number of shards in each drive, node and zone that has any, in descending order.
type spread [numKinds][]int

// spreadOf returns the spread of the shards on the given drives, except for the lost ones.
func (c *Cluster) spreadOf(drives []id.Drive) (s spread) {
	var nodes []id.Node
	var zones []string
	for _, name := range drives {
		if d := c.drive(name); d.State != Lost {
			s[byDrive] = append(s[byDrive], 1)
			nodes, s[byNode] = countIn(nodes, s[byNode], d.Node)
			zones, s[byZone] = countIn(zones, s[byZone], d.Zone)
		}
	}
	for _, counts := range s {
		slices.SortFunc(counts, func(a, b int) int { return b - a })
	}
	return s
}

// countIn increments the count of a domain. The slices are parallel.
func countIn[D comparable](domains []D, counts []int, domain D) ([]D, []int) {
	if i := slices.Index(domains, domain); i >= 0 {
		counts[i]++
		return domains, counts
	}
	return append(domains, domain), append(counts, 1)
}

// tolerance holds the number of drives, nodes and zones that may fail. A number is -1 if the data is
// already unreadable.
type tolerance [numKinds]int

// tolerance returns the tolerance of data that needs k shards.
func (s spread) tolerance(k int) (t tolerance) {
	for kind, counts := range s {
		left := len(s[byDrive])
		for t[kind] = -1; left >= k; left -= counts[t[kind]] {
			t[kind]++
		}
	}
	return t
}

// covers reports whether t is at least other for every kind of domain.
func (t tolerance) covers(other tolerance) bool { return lowest(t, other) == other }

func lowest(a, b tolerance) tolerance {
	return tolerance{min(a[byDrive], b[byDrive]), min(a[byNode], b[byNode]), min(a[byZone], b[byZone])}
}

func highest(a, b tolerance) tolerance {
	return tolerance{max(a[byDrive], b[byDrive]), max(a[byNode], b[byNode]), max(a[byZone], b[byZone])}
}

// excess measures how much more concentrated s is than goal. For each n, it adds the number of shards
// by which the n fullest nodes exceed those of goal, and likewise for zones. It shows the progress of
// moves that raise the tolerance only together. Complete data without excess tolerates as much as goal.
func (s spread) excess(goal spread) (sum int) {
	for kind := byNode; kind < numKinds; kind++ {
		ahead := 0
		for n, want := range goal[kind] {
			if ahead -= want; n < len(s[kind]) {
				ahead += s[kind][n]
			}
			sum += max(0, ahead)
		}
	}
	return sum
}
