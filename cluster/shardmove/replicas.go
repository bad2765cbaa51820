package shardmove

import (
	"context"
	"slices"
	"time"

	"holdfast/cluster/placement"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta/replica"
)

// unhealthyTargetTimeout is how long the target of a replica move may be unhealthy. After that time
// the move is canceled, so that other moves can proceed. The leader then removes the learner, and
// the move has to start over.
const unhealthyTargetTimeout = 10 * time.Second

// Mover moves replicas of the groups that this node leads. It is implemented by *replica.Host.
type Mover interface {
	// MoveReplica moves a replica. If an earlier move to the same target was interrupted,
	// MoveReplica resumes it. It fails if the move stops making progress.
	MoveReplica(ctx context.Context, group uint32, from, to id.Drive) error
}

// Groups provides access to the metadata groups hosted on this node.
type Groups interface {
	// IsLeader reports whether this node is the leader of the group.
	IsLeader(group uint32) bool
	// Status returns the status of the groups that this node leads.
	Status(ctx context.Context) replica.Status
	Mover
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

// MoveReplica moves a replica, and cancels the move if its target stays unhealthy for
// unhealthyTargetTimeout.
func MoveReplica(ctx context.Context, mover Mover, group uint32, from, to id.Drive, targetHealthy func() bool) error {
	ctx, cancel := WithTargetHealth(ctx, targetHealthy)
	defer cancel()
	return mover.MoveReplica(ctx, group, from, to)
}

// WithTargetHealth returns a copy of ctx that is canceled once targetHealthy has returned false for
// unhealthyTargetTimeout. The target is the drive that receives a new replica.
func WithTargetHealth(ctx context.Context, targetHealthy func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		for last := time.Now(); time.Since(last) < unhealthyTargetTimeout && wait.Sleep(ctx, time.Second) == nil; {
			if targetHealthy() {
				last = time.Now()
			}
		}
		cancel()
	}()
	return ctx, cancel
}

// MembersByGroup returns the drives of each group's members, as reported by the group's leader.
func MembersByGroup(groups []replica.GroupStatus) map[uint32][]id.Drive {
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
func Voters(g *replica.GroupStatus) (drives []id.Drive) {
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
func Learner(g *replica.GroupStatus) (d id.Drive, ok bool) {
	i := slices.IndexFunc(g.Members, func(m replica.MemberStatus) bool { return !m.Voter && !m.Standby })
	if i < 0 {
		return d, false
	}
	return g.Members[i].Drive, true
}

// ReplicaTarget returns a healthy drive that can take over the group's replica from oldDrive. It
// considers the drives that placement selects for the group, and picks the drive that shares the
// fewest zones and nodes with the other members. If all of those drives are already members, it
// tries again with a higher replication factor.
func ReplicaTarget(candidates []placement.Candidate, group uint32, members []id.Drive, oldDrive id.Drive) (best id.Drive, ok bool) {
	var others []id.Drive
	for _, c := range candidates {
		if c.ID != oldDrive && slices.Contains(members, c.ID) {
			others = append(others, c.ID)
		}
	}
	crowding := CrowdingScorer(candidates)
	for factor := max(1, len(members)); factor <= len(candidates) && !ok; factor++ {
		for _, d := range placement.Replicas(candidates, group, factor) {
			if d == oldDrive || slices.Contains(members, d) {
				continue
			}
			if !ok || crowding(append(others, d)) < crowding(append(others, best)) {
				best, ok = d, true
			}
		}
	}
	return best, ok
}

// CrowdingScorer returns a function that scores a set of drives by how many of them share a zone or
// node. A lower score is better. Sharing a zone counts for more than sharing a node.
func CrowdingScorer(candidates []placement.Candidate) func([]id.Drive) int {
	at := make(map[id.Drive]*placement.Candidate, len(candidates))
	for i := range candidates {
		at[candidates[i].ID] = &candidates[i]
	}
	return func(drives []id.Drive) (sum int) {
		zones, nodes := map[string]int{}, map[id.Node]int{}
		for _, d := range drives {
			if c := at[d]; c != nil {
				zones[c.Zone]++
				nodes[c.Node]++
			}
		}
		for _, n := range zones {
			sum += n * n << 16
		}
		for _, n := range nodes {
			sum += n * n
		}
		return sum
	}
}
