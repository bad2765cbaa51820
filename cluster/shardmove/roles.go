package shardmove

import (
	"cmp"
	"maps"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// minFaultTolerantVoters is the smallest number of voters that tolerates a failure.
const minFaultTolerantVoters = 3

// IsMetadata reports whether d is a metadata drive.
func (s *DriveSet) IsMetadata(d id.Drive) bool {
	v := s.drives[d].drive
	return v != nil && v.Metadata
}

// AcceptsReplicas reports whether d can receive new replicas. Unlike AcceptsShards, it is also true
// for metadata drives.
func (s *DriveSet) AcceptsReplicas(d id.Drive) bool { return s.drives[d].state == cluster.DriveActive }

// UsesRoles reports whether an operator has set the scheme, or the cluster has or once had a
// metadata drive. If not, the number of voters and standbys in each group stays fixed.
func (s *DriveSet) UsesRoles() bool {
	return !s.View.SchemeSet.IsZero() || slices.ContainsFunc(s.View.Drives, func(d cluster.DriveView) bool { return d.Metadata })
}

// FollowsScheme reports whether DesiredReplicaCounts determines the size of g. Otherwise the group
// keeps its number of voters. A recovery reduces that number to one.
func (s *DriveSet) FollowsScheme(g *raftgroup.GroupStatus) bool {
	return s.UsesRoles() || g.WasRecovered()
}

// IsRegrowing reports whether g has been recovered, and has fewer voters than it should have.
func (s *DriveSet) IsRegrowing(g *raftgroup.GroupStatus) bool {
	if !g.WasRecovered() {
		return false
	}
	want, _ := s.DesiredReplicaCounts()
	return len(Voters(g)) < want
}

// DesiredReplicaCounts returns how many voters each group should have, and how many of its replicas
// should be on data drives. It applies only if FollowsScheme is true. dataCopies is 0 if no
// metadata drive remains in the cluster, because all voters are then on data drives.
func (s *DriveSet) DesiredReplicaCounts() (voters, dataCopies int) {
	metadata, data, paths := 0, 0, map[string]bool{}
	for i := range s.View.Drives {
		d := &s.View.Drives[i]
		disposition := s.Disposition(d.ID)
		// A failed drive counts until it is replaced at the same path or removed. Otherwise the
		// failure of one of two metadata drives would leave the other as the only voter.
		if d.Metadata && !d.Removed && disposition != Leaving {
			paths[d.Status.Path] = true
		}
		if disposition != Staying {
			continue
		}
		if d.Metadata {
			metadata++
		} else {
			data++
		}
	}
	voters = replica.ReplicationFactor(max(1, metadata+data), s.View.Scheme.M)
	switch {
	case metadata == 0 && s.View.Scheme.M > 0 && voters < minFaultTolerantVoters:
		// Drives were lost. Shrinking to one voter would discard the last redundant copy.
		return minFaultTolerantVoters, 0
	case metadata == 0:
		return placement.ReduceReplicas(s.DrivesPerNode(), voters), 0
	case len(paths) == 1 && s.hasOneNode():
		voters = 1
	default:
		voters = min(voters, cmp.Or(s.View.MaxVoters, voters), max(minFaultTolerantVoters, metadata-1+metadata%2))
	}
	return voters, min(data, s.View.Scheme.M+1)
}

// HasDesiredReplicas reports whether a group has as many voters and standbys as
// DesiredReplicaCounts calls for.
func (s *DriveSet) HasDesiredReplicas(g *raftgroup.GroupStatus) bool {
	voters, dataCopies := s.DesiredReplicaCounts()
	onData := len(slices.DeleteFunc(Voters(g), s.IsMetadata))
	return len(Voters(g)) == voters && len(Standbys(g)) == max(0, dataCopies-onData)
}

// DrivesPerNode returns the number of data drives on each node, in ascending order. It counts only
// drives whose disposition is Staying, and omits nodes that have none.
func (s *DriveSet) DrivesPerNode() []int {
	counts, standalone := map[id.Node]int{}, s.hasOneNode()
	for i := range s.View.Drives {
		switch d := &s.View.Drives[i]; {
		case d.Metadata || s.Disposition(d.ID) != Staying:
		case standalone: // its missing drives have no node
			counts[id.Node{}]++
		default:
			counts[d.Node]++
		}
	}
	return slices.Sorted(maps.Values(counts))
}

// hasOneNode reports whether at most one storage node is active.
func (s *DriveSet) hasOneNode() bool {
	n := 0
	for i := range s.View.Nodes {
		if node := &s.View.Nodes[i]; node.Storage && node.State == metapb.Node_ACTIVE {
			n++
		}
	}
	return n <= 1
}

// PlanRoles returns the drives for the voters and standbys of a group; see placement.Roles. It
// considers only the drives for which eligible returns true.
func (s *DriveSet) PlanRoles(g *raftgroup.GroupStatus, numVoters, dataCopies int, eligible func(id.Drive) bool) (voters, standbys []id.Drive) {
	data, metadata := s.Candidates(eligible), s.View.MetadataCandidates()
	for i := range metadata {
		metadata[i].Healthy = eligible(metadata[i].ID)
	}
	if s.hasOneNode() { // the missing drives of a standalone server have no node
		for _, drives := range [][]placement.Candidate{data, metadata} {
			for i := range drives {
				drives[i].Node = id.Node{}
			}
		}
	}
	held := slices.Concat(Voters(g), Standbys(g))
	if learner, ok := Learner(g); ok {
		held = append(held, learner)
	}
	return placement.Roles(placement.RoleRequest{
		Group: g.Group, Metadata: metadata, Data: data, Voters: numVoters, DataCopies: dataCopies, Held: held,
	})
}

// Standbys returns the drives of the group's standbys.
func Standbys(g *raftgroup.GroupStatus) (drives []id.Drive) {
	for _, m := range g.Members {
		if m.Standby {
			drives = append(drives, m.Drive)
		}
	}
	return drives
}
