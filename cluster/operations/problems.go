package operations

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// groupProblems describes the problems of one metadata group.
func (cs *clusterState) groupProblems(g *replica.GroupStatus) (problems []string) {
	addProblem := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	if g.Leader.IsZero() {
		addProblem("no leader")
	}
	for i := range g.Members {
		m := &g.Members[i]
		where := "drive " + m.Drive.String()[:shortIDLen]
		if d := cs.Drive(m.Drive); d != nil {
			where = fmt.Sprintf("drive %s (%s:%s)", m.Drive.String()[:shortIDLen], cs.nodeName(d.Node), d.Status.Path)
		}
		switch {
		case !m.Voter: // a standby, or a learner that is being added; the group does not depend on it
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
		needed := len(g.Members) == 0 || slices.ContainsFunc(g.Members, func(m replica.MemberStatus) bool { return m.Drive == r.Drive })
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
		hasQuorum := func(r replica.ReplicaStatus) bool {
			return len(r.Voters) == 0 || g.CanElect(r.Voters, slices.Concat(online, r.VotesFor))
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

// summarizeGroupProblems describes the problems of all groups. Replicas on offline drives are
// counted rather than listed, because those drives are reported separately.
func (cs *clusterState) summarizeGroupProblems() (lines []string) {
	short, more := 0, 0
	for i := range cs.groups {
		g := cs.groups[i]
		away := slices.ContainsFunc(g.Members, func(m replica.MemberStatus) bool { return !cs.Alive(m.Drive) })
		if away {
			short++
			g.Members = slices.DeleteFunc(slices.Clone(g.Members), func(m replica.MemberStatus) bool { return !cs.Alive(m.Drive) })
		}
		for _, t := range cs.groupProblems(&g) {
			if len(lines) < maxGroupLines {
				lines = append(lines, fmt.Sprintf("metadata group %d: %s", g.Group, t))
			} else {
				more++
			}
		}
	}
	if more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more metadata group problems, see `holdfast admin status --groups`", more))
	}
	if short > 0 {
		lines = append(lines, fmt.Sprintf("%d of %d metadata groups have replicas on unreachable or lost drives", short, len(cs.groups)))
	}
	return lines
}

// formatDuration formats d without trailing zero units, for example "15m" instead of "15m0s".
func formatDuration(d time.Duration) string {
	text := d.Round(time.Second).String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// formatReason returns reason in parentheses with a leading space, or "" if reason is empty.
func formatReason(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + reason + ")"
}

// diskAdvice is the default advice for a failed drive.
const diskAdvice = "Check the disk. The node reopens the drive once the disk works; after a remount or replacement, restart the node"

// listProblems returns human-readable descriptions of the cluster's problems and their remedies,
// most severe first.
func (o *Operator) listProblems(cs *clusterState, reports []nodeReport, s *Status) (problems []string) {
	addProblem := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	if n := cs.groupsWithoutQuorum(); n > 0 {
		addProblem("%d of %d metadata groups have lost their quorum: bring the missing nodes and drives back. Only if they are permanently lost, see `holdfast admin revive`", n, len(cs.groups))
	} else if t := s.Redundancy.MayFail.Drives; t.Reads < 0 && len(cs.View.Drives) > 0 {
		if cs.metadataTolerance(driveDomain) < 0 && cs.readTolerance(driveDomain, false) >= 0 {
			addProblem("requests for some objects are blocked, because their metadata group has no leader. An election takes seconds if a quorum of its replicas is reachable; otherwise bring the missing nodes and drives back")
		} else {
			addProblem("too many drives are missing: some data may be unreadable until they are back")
		}
	} else if t.Writes < 0 && len(cs.View.Drives) > 0 {
		addProblem("writes fail, because too few drives can accept data: scheme %[2]s needs %[1]d. Bring drives back, or add more", cs.View.Scheme.WriteQuorum(), cs.View.Scheme)
	}
	if n := s.Repair.LostData; n > 0 {
		addProblem("%d objects or parts cannot be read, because too few of their shards are left: `holdfast admin lost` lists them. Bring their drives back, or restore or delete them", n)
	}
	if slices.ContainsFunc(s.Scrub.Nodes, func(n NodeScrub) bool { return n.Overrun }) {
		if s.Scrub.Paused {
			addProblem("the scrub is paused and will not finish within its interval: run `holdfast admin scrub resume`")
		} else {
			addProblem("the scrub is too slow to finish within its interval: raise `holdfast admin scrub rate`, or --scrub-interval if the disks are busy")
		}
	}
	if n := s.Scrub.DamagedObjects; n > 0 {
		addProblem("the last deep scrub found %d corrupt objects, which are listed in the logs: restore or delete them, and run `holdfast admin scrub --deep` again", n)
	}
	if n := max(s.Scrub.Undecided, s.Repair.DisputedData); n > 0 {
		addProblem("%d objects or parts have inconsistent shards, so they cannot be repaired and may not survive the loss of a drive. "+
			"Run `holdfast admin scrub --deep`; if the logs list SSE-C objects, read them with their keys and run it again", n)
	}
	for i := range reports {
		if r := &reports[i]; r.err != nil {
			cause := "is unreachable"
			if r.node.Alive {
				cause = "did not respond in time"
			}
			addProblem("node %s %s: start it, or check its log, its CPU load and its network. The stats shown here do not include it", cs.nodeName(r.node.ID), cause)
		} else if r.Losses {
			addProblem("a drive of node %s has lost shards. A scrub is identifying them so that they can be rebuilt from other drives", cs.nodeName(r.node.ID))
		}
		if n := reports[i].Unreached - countUnreachableDrives(cs.View); n > 0 {
			addProblem("node %s cannot reach %d drives that other nodes can. This is normal for a few seconds after their node restarts; otherwise check the network", cs.nodeName(reports[i].node.ID), n)
		}
		for _, c := range reports[i].Corrupt {
			addProblem("metadata on drive %s:%s is corrupt and waiting to be rebuilt: %s. If this persists, bring missing drives back; if none is missing, this may be the only copy of the metadata: see \"Damaged metadata\" in docs/lost-drives.md",
				cs.nodeName(reports[i].node.ID), c.Path, c.Reason)
		}
	}
	for i := range cs.View.Drives {
		d := &cs.View.Drives[i]
		name := fmt.Sprintf("drive %s (%s:%s)", d.ID.String()[:shortIDLen], cs.nodeName(d.Node), d.Status.Path)
		n := cs.nodeByID(d.Node)
		switch {
		case d.State == metapb.Drive_GONE && !d.Removed:
			addProblem("%s is lost%s; its data is being rebuilt on other drives", name, formatReason(d.Status.Reason))
		case !isInUse(d):
		case d.Status.Out && n != nil && n.Alive:
			addProblem("%s is offline: %s. %s", name, d.Status.Reason, cmp.Or(cs.advice[d.ID], diskAdvice))
		case !d.Alive:
			then := fmt.Sprintf("if it is not back within %s, its data will be rebuilt on other drives", formatDuration(o.repairDelay(cs.View.Settings)))
			if !cs.CanRebuild(d.ID) {
				then = fmt.Sprintf("bring it back or replace it, because too few other drives are left to rebuild its data with scheme %s", cs.View.Scheme)
			}
			addProblem("%s is unreachable since %s UTC%s; %s", name, d.Since.UTC().Format(time.DateTime), formatReason(d.Status.Reason), then)
		case d.Status.ReadOnly && d.Metadata:
			addProblem("metadata %s is full, so uploads to its groups fail: %s. Delete objects, or add a larger metadata drive and drain this one", name, d.Status.Reason)
		case d.Status.ReadOnly:
			addProblem("%s is full: %s. Delete objects, add drives, or move other files off its file system", name, d.Status.Reason)
		case cs.Disposition(d.ID) == shardmove.Leaving && cs.View.Settings.GetRebalancePaused():
			addProblem("%s cannot be drained, because data movement is paused; run `holdfast admin rebalance resume`", name)
		}
	}
	problems = slices.Concat(problems, cs.summarizeGroupProblems(), cs.metadataCopyProblems(s.Metadata))
	if n := s.Rebalance.WaitingShards; n > 0 {
		addProblem("%d shards cannot move, because no drive can accept them: bring drives back, or add more", n)
	}
	return problems
}
