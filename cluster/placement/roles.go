package placement

import (
	"cmp"
	"slices"

	"holdfast/internal/id"
)

// RoleRequest describes a group in a cluster that has, or once had, metadata drives.
type RoleRequest struct {
	Group uint32
	// Metadata and Data are the drives of each kind. Only healthy candidates are chosen.
	Metadata, Data []Candidate
	// Voters is the number of voters.
	Voters int
	// DataCopies is the minimum number of replicas on data drives. If fewer voters are on data
	// drives, standbys make up the difference.
	DataCopies int
	// Held lists the drives that already have a replica, in order of preference. A data drive in
	// Held is preferred over an otherwise equal drive, so that no replica is copied needlessly.
	Held []id.Drive
}

// Roles returns the drives for a group's voters, with the preferred leader first, and for its
// standbys. It returns fewer than requested if too few drives are healthy.
//
// Voters are placed on metadata drives, unless the failure of one node or zone could then cause a
// loss of quorum. The remaining voters are placed on data drives. Standbys prefer nodes with a
// voter, because they can then copy its writes instead of reading their hard disks.
func Roles(req RoleRequest) (voters, standbys []id.Drive) {
	unhealthy := func(c Candidate) bool { return !c.Healthy }
	metadata, data := slices.DeleteFunc(slices.Clone(req.Metadata), unhealthy), slices.DeleteFunc(slices.Clone(req.Data), unhealthy)
	limits := newDomainLimits(slices.Concat(metadata, data), req.Voters)
	var chosen []Candidate
	for _, d := range Replicas(metadata, req.Group, req.Voters) {
		if c := metadata[indexOfDrive(metadata, d)]; limits.penalty(chosen, &c) == 0 {
			chosen = append(chosen, c)
		}
	}
	chosen = req.fill(chosen, slices.Concat(metadata, data), req.Voters, limits, nil)
	var copies []Candidate
	for _, c := range chosen {
		if voters = append(voters, c.ID); indexOfDrive(data, c.ID) >= 0 {
			copies = append(copies, c)
		}
	}
	for _, c := range req.fill(copies, data, req.DataCopies, newDomainLimits(data, req.DataCopies), chosen)[len(copies):] {
		standbys = append(standbys, c.ID)
	}
	return voters, standbys
}

func indexOfDrive(drives []Candidate, d id.Drive) int {
	return slices.IndexFunc(drives, func(c Candidate) bool { return c.ID == d })
}

// domainLimits holds the maximum number of a group's replicas per node and per zone.
type domainLimits struct{ node, zone int }

func newDomainLimits(drives []Candidate, replicas int) domainLimits {
	var zones, nodes []domainCount
	for i := range drives {
		zones, _ = addToDomain(zones, drives, i, sameZone)
		nodes, _ = addToDomain(nodes, drives, i, sameNode)
	}
	tolerance := faultTolerance(replicas)
	return domainLimits{maxPerNode(nodes, replicas, tolerance), maxPerNode(zones, replicas, tolerance)}
}

// penalty returns the penalty for adding c to the chosen drives, or 0 if the limits would still be
// met. Exceeding the node limit has a higher penalty than exceeding the zone limit.
func (l domainLimits) penalty(chosen []Candidate, c *Candidate) (n int) {
	inZone, onNode := countNeighbors(chosen, c)
	if onNode >= l.node {
		n += 2
	}
	if inZone >= l.zone {
		n++
	}
	return n
}

func countNeighbors(chosen []Candidate, c *Candidate) (inZone, onNode int) {
	for i := range chosen {
		if sameZone(&chosen[i], c) {
			inZone++
		}
		if sameNode(&chosen[i], c) {
			onNode++
		}
	}
	return inZone, onNode
}

// fill appends the highest-ranked drives to chosen until chosen has n elements or no drives remain.
// It returns the extended slice. It prefers the nodes of near, unless that spreads the drives less.
func (req *RoleRequest) fill(chosen, drives []Candidate, n int, limits domainLimits, near []Candidate) []Candidate {
	for len(chosen) < n {
		var best *Candidate
		var bestRank []int
		for i := range drives {
			c := &drives[i]
			if indexOfDrive(chosen, c.ID) >= 0 {
				continue
			}
			rank := req.rank(chosen, c, limits, near)
			if best == nil || cmp.Or(slices.Compare(rank, bestRank), cmp.Compare(groupScore(req.Group, c.ID), groupScore(req.Group, best.ID))) < 0 {
				best, bestRank = c, rank
			}
		}
		if best == nil {
			break
		}
		chosen = append(chosen, *best)
	}
	return chosen
}

// rank returns the criteria by which fill compares drives, most important first. Lower is better.
func (req *RoleRequest) rank(chosen []Candidate, c *Candidate, limits domainLimits, near []Candidate) []int {
	isData, held := 1, len(req.Held)
	if indexOfDrive(req.Metadata, c.ID) >= 0 {
		isData = 0
	}
	if i := slices.Index(req.Held, c.ID); i >= 0 {
		held = i
	}
	inZone, onNode := countNeighbors(chosen, c)
	_, nearby := countNeighbors(near, c)
	return []int{limits.penalty(chosen, c), isData, inZone, onNode, -min(1, nearby), held}
}
