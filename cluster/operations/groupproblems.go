package operations

import (
	"fmt"
	"slices"

	"holdfast/cluster"
	"holdfast/internal/health"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
)

// groupProblems describes the problems of one metadata group.
func (cs *clusterState) groupProblems(g *raftgroup.GroupStatus) (problems []string) {
	addProblem := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	if g.Leader.IsZero() {
		addProblem("no leader")
	}
	for i := range g.Members {
		m := &g.Members[i]
		where := "drive " + m.Drive.String()[:shortIDLen]
		if d := cs.Drive(m.Drive); d != nil {
			_, where = cs.describeDrive(d)
		}
		switch {
		case !m.Voter: // a standby, or a learner that is being added; the group does not depend on it
		case m.Lost && cs.isQuarantined(m.Drive, g.Group):
			addProblem("the replica on %s is quarantined, and must be erased or replaced on another drive", where)
		case m.Lost:
			addProblem("the replica on %s is lost and is being rebuilt", where)
		case !m.Active:
			addProblem("the replica on %s is not responding", where)
		case m.Restoring:
			addProblem("the replica on %s is being restored from another replica", where)
		case !m.Healthy():
			addProblem("the replica on %s is catching up", where)
		}
	}
	for _, r := range g.Replicas {
		// A failed replica does not matter if it has already been replaced.
		needed := len(g.Members) == 0 || slices.ContainsFunc(g.Members, func(m raftgroup.MemberStatus) bool { return m.Drive == r.Drive })
		if r.Failed != "" && needed {
			addProblem("the replica on drive %s has failed: %s", r.Drive.String()[:shortIDLen], r.Failed)
		}
	}
	return problems
}

// groupsWithoutQuorum returns the number of groups that have no leader and cannot elect one,
// because too few of their voters are on online drives.
func (cs *clusterState) groupsWithoutQuorum() (n int) {
	var online []id.Drive
	for _, d := range cs.filterDrives(func(d *cluster.DriveView) bool { return cs.Alive(d.ID) }) {
		online = append(online, d.ID)
	}
	for i := range cs.groups {
		g := &cs.groups[i]
		hasQuorum := func(r raftgroup.ReplicaStatus) bool {
			return len(r.Voters) == 0 || g.CanElect(r.Voters, online)
		}
		if g.Leader.IsZero() && len(g.Replicas) > 0 && !slices.ContainsFunc(g.Replicas, hasQuorum) {
			n++
		}
	}
	return n
}

// maxGroupLines limits the number of messages about individual groups, because a single failure
// usually affects many groups.
const maxGroupLines = 6

// addGroupProblems adds the problems of all groups. Replicas on offline drives are counted rather
// than listed, because those drives are reported separately.
func (cs *clusterState) addGroupProblems(l *health.List) {
	isAway := func(m raftgroup.MemberStatus) bool { return !cs.Alive(m.Drive) }
	short, lines := 0, 0
	for _, g := range cs.groups {
		if slices.ContainsFunc(g.Members, isAway) {
			short++
			g.Members = slices.DeleteFunc(slices.Clone(g.Members), isAway)
		}
		for _, text := range cs.groupProblems(&g) {
			if lines++; lines <= maxGroupLines {
				l.Add(health.GroupDegraded, wholeCluster(), "", "metadata group %d: %s", g.Group, text)
			}
		}
	}
	if lines > maxGroupLines {
		l.Add(health.GroupDegraded, wholeCluster(), "See `holdfast admin status --groups`", "and %d more metadata group problems", lines-maxGroupLines)
	}
	if n := cs.countRegrowingGroups(); n > 0 {
		want, _ := cs.DesiredReplicaCounts()
		l.Add(health.GroupDegraded, wholeCluster(), "They grow automatically. If this persists, add drives, or erase quarantined replicas",
			"%d of %d metadata groups have fewer than %d replicas after a recovery", n, len(cs.groups), want)
	}
	if short > 0 {
		l.Add(health.GroupDegraded, wholeCluster(), "", "%d of %d metadata groups have replicas on unreachable or lost drives", short, len(cs.groups))
	}
}

// countRegrowingGroups returns the number of recovered groups that have too few voters.
func (cs *clusterState) countRegrowingGroups() (n int) {
	for i := range cs.groups {
		if cs.IsRegrowing(&cs.groups[i]) {
			n++
		}
	}
	return n
}
