package placement

import (
	"math"

	"github.com/zeebo/xxh3"

	"holdfast/internal/id"
)

// MaxSpares is the maximum number of spare drives that Choose returns. If more drives than that
// fail during a single write, the cluster has an outage, and further spares would not help.
const MaxSpares = 4

// Candidate is a drive that may receive a shard.
type Candidate struct {
	ID      id.Drive
	Zone    string
	Node    id.Node
	Weight  float64 // relative share of the data, such as the drive's size; the drive is unused unless positive
	Healthy bool    // online, not draining and not full
}

// scoredDrive is a candidate with its score for one data ID.
type scoredDrive struct {
	score      float64 // lower is better
	drive      int32   // index into the candidates
	zone, node int32   // indexes into the zone and node counts
}

// Choose selects drives for the n shards of a data ID. m is the number of shards that may be lost.
// The chosen drives are returned in shard order, padded with zero IDs if too few drives are
// healthy. The spares are the next best drives, in order of preference.
func Choose(drives []Candidate, data id.Data, n, m int) (chosen, spares []id.Drive) {
	if n <= 0 {
		return nil, nil
	}
	var (
		entryBuf     [32]scoredDrive
		zoneBuf      [32]domainCount
		nodeBuf      [32]domainCount
		entries      = entryBuf[:0]
		zones, nodes = zoneBuf[:0], nodeBuf[:0]
		picked       = make([]id.Drive, n, n+MaxSpares)
	)
	for i := range drives {
		c := &drives[i]
		if !c.Healthy || !(c.Weight > 0) {
			continue
		}
		e := scoredDrive{score: rendezvousScore(data, c.ID, c.Weight), drive: int32(i)}
		zones, e.zone = addToDomain(zones, drives, i, sameZone)
		nodes, e.node = addToDomain(nodes, drives, i, sameNode)
		entries = append(entries, e)
	}
	nodeLimit := maxPerNode(nodes, n, m)
	for i := 0; i < n+MaxSpares && len(entries) > 0; i++ {
		best := 0
		for j := 1; j < len(entries); j++ {
			if ranksHigher(&entries[j], &entries[best], zones, nodes, nodeLimit) {
				best = j
			}
		}
		e := entries[best]
		zones[e.zone].shards++
		nodes[e.node].shards++
		entries[best] = entries[len(entries)-1]
		entries = entries[:len(entries)-1]
		if i < n {
			picked[i] = drives[e.drive].ID
		} else {
			picked = append(picked, drives[e.drive].ID)
		}
	}
	return picked[:n:n], picked[n:]
}

// maxPerNode returns how many of the n shards or replicas one node may receive, as long as other
// nodes have capacity. The limit is normally tolerance, which is the number that may be lost. It is
// raised if the n shards or replicas would not fit otherwise.
//
// The limit has no effect if the loss of any zone is already tolerated. It matters when there are
// few zones and one of them consists of a single node. That node would otherwise get as many shards
// as a whole zone, and its failure would make the data unreadable.
func maxPerNode(nodes []domainCount, n, tolerance int) int {
	for limit := max(1, tolerance); limit < n; limit++ {
		capacity := 0
		for i := range nodes {
			capacity += min(nodes[i].drives, limit)
		}
		if capacity >= n {
			return limit
		}
	}
	return n
}

// ranksHigher reports whether drive a is preferred over drive b. nodeLimit is the result of
// maxPerNode. Scores are equal only if their 53-bit hashes collide. Such ties are broken by
// position in the candidate list, so the result is at least repeatable on each node.
func ranksHigher(a, b *scoredDrive, zones, nodes []domainCount, nodeLimit int) bool {
	if x, y := nodes[a.node].shards >= nodeLimit, nodes[b.node].shards >= nodeLimit; x != y {
		return y
	}
	if x, y := zones[a.zone].shards, zones[b.zone].shards; x != y {
		return x < y
	}
	if x, y := nodes[a.node].shards, nodes[b.node].shards; x != y {
		return x < y
	}
	if a.score != b.score {
		return a.score < b.score
	}
	return a.drive < b.drive
}

// rendezvousScore derives a score from the data ID and the drive ID. The scores are exponentially
// distributed, with weight as the rate parameter.
func rendezvousScore(data id.Data, drive id.Drive, weight float64) float64 {
	var name [2 * id.Size]byte
	copy(name[:], data[:])
	copy(name[id.Size:], drive[:])
	// Adding 0.5 to the 53-bit value keeps u strictly between 0 and 1, so the logarithm is finite
	// and nonzero.
	u := (float64(xxh3.Hash(name[:])>>11) + 0.5) / (1 << 53)
	return -math.Log(u) / weight
}

// domainCount holds the number of drives and the number of assigned shards in a zone or node. The
// first field is the index of the domain's first candidate.
type domainCount struct {
	first  int
	drives int
	shards int
}

func sameZone(a, b *Candidate) bool { return a.Zone == b.Zone }
func sameNode(a, b *Candidate) bool { return a.Node == b.Node && a.Zone == b.Zone }

// addToDomain counts candidate i in the entry for its zone or node, appending a new entry if
// needed. It returns the updated slice and the index of the entry.
func addToDomain(domains []domainCount, drives []Candidate, i int, sameDomain func(a, b *Candidate) bool) ([]domainCount, int32) {
	// The candidates of a node are usually adjacent, so search backwards.
	for s := len(domains) - 1; s >= 0; s-- {
		if sameDomain(&drives[domains[s].first], &drives[i]) {
			domains[s].drives++
			return domains, int32(s)
		}
	}
	return append(domains, domainCount{first: i, drives: 1}), int32(len(domains))
}
