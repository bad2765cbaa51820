package shardmove

import (
	"context"
	"slices"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
)

// Groups provides access to the metadata groups hosted on this node.
type Groups interface {
	// IsLeader reports whether this node is the leader of the group.
	IsLeader(group uint32) bool
	// Status returns the status of the groups that this node leads.
	Status(ctx context.Context) raftgroup.Status
}

// LedGroups returns the groups in the range [first, last] that this node leads.
func LedGroups(groups Groups, first, last uint32) (led []uint32) {
	for g := first; g <= last; g++ {
		if groups.IsLeader(g) {
			led = append(led, g)
		}
	}
	return led
}

// MembersByGroup returns the drives of each group's members, as reported by the group's leader.
func MembersByGroup(groups []raftgroup.GroupStatus) map[uint32][]id.Drive {
	members := map[uint32][]id.Drive{}
	for _, g := range groups {
		for _, m := range g.Members {
			members[g.Group] = append(members[g.Group], m.Drive)
		}
	}
	return members
}

// HasReplica reports whether any group has a member on drive d. It returns an error if it
// encounters a group whose members are unknown, because that group might have a member on d.
func HasReplica(members map[uint32][]id.Drive, numGroups uint32, d id.Drive) (bool, error) {
	for g := range numGroups + 1 {
		if len(members[g]) == 0 {
			return false, kind.New(kind.Unavailable, "cannot determine the members of metadata group %d", g)
		}
		if slices.Contains(members[g], d) {
			return true, nil
		}
	}
	return false, nil
}

// Voters returns the drives of the group's voting members.
func Voters(g *raftgroup.GroupStatus) (drives []id.Drive) {
	for _, m := range g.Members {
		if m.Voter {
			drives = append(drives, m.Drive)
		}
	}
	return drives
}

// Learner returns the drive of the group's learner, if there is one. A learner is the target of a
// move that is in progress or was interrupted, for example by a leader change. Standbys are not
// included.
func Learner(g *raftgroup.GroupStatus) (d id.Drive, ok bool) {
	i := slices.IndexFunc(g.Members, func(m raftgroup.MemberStatus) bool { return !m.Voter && !m.Standby })
	if i < 0 {
		return d, false
	}
	return g.Members[i].Drive, true
}
