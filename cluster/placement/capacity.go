package placement

import (
	"math"
	"slices"
)

// Pool is an amount of free space and the drives that use it. A pool has several drives only if
// they share a file system.
type Pool struct {
	Drives []Candidate
	Free   int64 // bytes available for shards
}

// batchDivisor limits the number of steps that Capacity takes in large clusters. With p pools and n
// shards, each step fills 1 + (p-n)/batchDivisor pools.
const batchDivisor = 16

// Capacity estimates how many bytes per shard can be written before too few drives have free space
// for a write. Each write consists of the given number of shards, including the given number of
// parity shards.
//
// Capacity simulates filling the pools. Each pool fills at the average rate at which Choose selects
// its drives. The rates are recomputed when pools become full.
func Capacity(pools []Pool, shards, parity int) int64 {
	free := make([]float64, len(pools))
	for i := range pools {
		free[i] = float64(pools[i].Free)
	}
	written := 0.0
	for shards > 0 {
		var drives []Candidate
		var poolOf []int
		for i := range pools {
			for _, d := range pools[i].Drives {
				if free[i] >= 1 && d.Healthy && d.Weight > 0 {
					drives, poolOf = append(drives, d), append(poolOf, i)
				}
			}
		}
		if len(drives) < shards {
			return int64(math.Round(written / float64(shards)))
		}
		rates := make([]float64, len(pools))
		for i, share := range shardShares(drives, shards, parity) {
			rates[poolOf[i]] += share
		}
		var untilFull []float64
		for i, rate := range rates {
			if rate > 0 {
				untilFull = append(untilFull, free[i]/rate)
			}
		}
		slices.Sort(untilFull)
		step := untilFull[max(0, len(untilFull)-shards)/batchDivisor]
		for i, rate := range rates {
			used := min(free[i], rate*step)
			free[i], written = free[i]-used, written+used
		}
	}
	return 0
}

// domain is a zone, node or drive. Domains form a tree, and shards are spread over its branches.
type domain struct {
	limit    float64 // maximum number of shards of one data ID
	weight   float64
	children []*domain
	share    float64 // average number of shards of one data ID
}

// shardShares returns the probability with which Choose selects each drive. All drives must be
// healthy, and there must be at least as many drives as shards.
func shardShares(drives []Candidate, shards, parity int) []float64 {
	var zoneCounts, nodeCounts []domainCount
	var nodes []*domain
	root := &domain{}
	leaves := make([]domain, len(drives))
	zoneOf, nodeOf := make([]int32, len(drives)), make([]int32, len(drives))
	for i := range drives {
		zoneCounts, zoneOf[i] = addToDomain(zoneCounts, drives, i, sameZone)
		nodeCounts, nodeOf[i] = addToDomain(nodeCounts, drives, i, sameNode)
	}
	nodeLimit := float64(maxPerNode(nodeCounts, shards, parity))
	for i := range drives {
		if int(zoneOf[i]) == len(root.children) {
			root.children = append(root.children, &domain{})
		}
		zone := root.children[zoneOf[i]]
		if int(nodeOf[i]) == len(nodes) {
			node := &domain{limit: min(nodeLimit, float64(nodeCounts[nodeOf[i]].drives))}
			nodes, zone.children = append(nodes, node), append(zone.children, node)
			zone.limit += node.limit
		}
		node := nodes[nodeOf[i]]
		leaves[i] = domain{limit: 1, weight: drives[i].Weight}
		node.children = append(node.children, &leaves[i])
		node.weight += drives[i].Weight
		zone.weight += drives[i].Weight
	}
	root.distribute(float64(shards))
	shares := make([]float64, len(drives))
	for i := range leaves {
		shares[i] = leaves[i].share
	}
	return shares
}

// distribute spreads shards over the children of d. Every child first receives the same integer
// number of shards, up to its limit. The remaining shards are divided by weight.
func (d *domain) distribute(shards float64) {
	open := slices.Clone(d.children)
	for len(open) > 0 && shards > float64(len(open))-1e-6 {
		shards -= float64(len(open))
		for _, c := range open {
			c.share++
		}
		open = slices.DeleteFunc(open, func(c *domain) bool { return c.share >= c.limit })
	}
	if len(open) > 0 && shards > 0 {
		distributeByWeight(open, shards)
	}
	for _, c := range d.children {
		c.distribute(c.share)
	}
}

// distributeByWeight divides shards among the domains by weight. There must be fewer shards than
// domains.
//
// It models the selection as a race in which each domain has an exponentially distributed finishing
// time. A domain has finished by time t with probability 1-exp(-weight·t). Newton's method finds
// the time at which the sum of these probabilities equals the number of shards.
func distributeByWeight(domains []*domain, shards float64) {
	if shards <= 1 { // The probability of finishing first is exactly proportional to the weight.
		total := 0.0
		for _, d := range domains {
			total += d.weight
		}
		for _, d := range domains {
			d.share += shards * d.weight / total
		}
		return
	}
	const maxIterations = 100
	t := 0.0
	for range maxIterations {
		missing, slope := shards, 0.0
		for _, d := range domains {
			running := math.Exp(-d.weight * t)
			missing, slope = missing-(1-running), slope+d.weight*running
		}
		if missing < 1e-9 {
			break
		}
		t += missing / slope
	}
	for _, d := range domains {
		d.share -= math.Expm1(-d.weight * t)
	}
}
