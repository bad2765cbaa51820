package operate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/upkeep"
	"holdfast/internal/id"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// groupProblems describes the problems of one metadata group.
func (p *picture) groupTroubles(g *replica.GroupStatus) (all []string) {
	say := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if g.Leader.IsZero() {
		say("no leader")
	}
	for i := range g.Members {
		m := &g.Members[i]
		where := "drive " + m.Drive.String()[:shortID]
		if d := p.Drive(m.Drive); d != nil {
			where = fmt.Sprintf("drive %s (%s:%s)", m.Drive.String()[:shortID], p.nodeName(d.Node), d.Status.Path)
		}
		switch {
		case !m.Voter: // the target of a move, which the group does not depend on yet
		case m.Lost:
			say("the replica on %s is lost and is being rebuilt", where)
		case !m.Active:
			say("the replica on %s is not responding", where)
		case m.Restoring:
			say("the replica on %s is being restored from another replica", where)
		case !m.Healthy():
			say("the replica on %s is catching up", where)
		}
	}
	for _, r := range g.Replicas {
		// A failed replica does not matter if it has already been replaced.
		needed := len(g.Members) == 0 || slices.ContainsFunc(g.Members, func(m replica.MemberStatus) bool { return m.Drive == r.Drive })
		if r.Failed != "" && needed {
			say("the replica on drive %s has failed: %s", r.Drive.String()[:shortID], r.Failed)
		}
	}
	return all
}

// groupsWithoutQuorum counts the leaderless groups that have too few voters on online drives to
// elect a leader.
func (p *picture) groupsWithoutQuorum() (n int) {
	var online []id.Drive
	for _, d := range p.those(func(d *cluster.DriveView) bool { return p.Alive(d.ID) }) {
		online = append(online, d.ID)
	}
	for i := range p.groups {
		g := &p.groups[i]
		hasQuorum := func(r replica.ReplicaStatus) bool {
			return len(r.Voters) == 0 || g.CanElect(r.Voters, slices.Concat(online, r.VotesFor))
		}
		if g.Leader.IsZero() && len(g.Replicas) > 0 && !slices.ContainsFunc(g.Replicas, hasQuorum) {
			n++
		}
	}
	return n
}

// maxGroupLines limits the number of per-group messages, because one cause usually affects many
// groups.
const maxGroupLines = 6

// summarizeGroupProblems describes the problems of all groups. Replicas on offline drives are only
// counted, because those drives are reported separately.
func (p *picture) groupLines() (lines []string) {
	short, more := 0, 0
	for i := range p.groups {
		g := p.groups[i]
		away := slices.ContainsFunc(g.Members, func(m replica.MemberStatus) bool { return !p.Alive(m.Drive) })
		if away {
			short++
			g.Members = slices.DeleteFunc(slices.Clone(g.Members), func(m replica.MemberStatus) bool { return !p.Alive(m.Drive) })
		}
		for _, t := range p.groupTroubles(&g) {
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
		lines = append(lines, fmt.Sprintf("%d of %d metadata groups have replicas on unreachable or lost drives", short, len(p.groups)))
	}
	return lines
}

// formatDuration formats d without trailing zero units, for example "15m" instead of "15m0s".
func plain(d time.Duration) string {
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
func because(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + reason + ")"
}

// diskAdvice is the default advice for a failed drive.
const diskAdvice = "Check the disk, then replace it or restart the node"

// listProblems returns human-readable descriptions of the cluster's problems and their remedies,
// most severe first.
func (o *Operator) troubles(p *picture, reports []report, s *Status) (all []string) {
	say := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	if n := p.groupsWithoutQuorum(); n > 0 {
		say("%d of %d metadata groups have lost their quorum: bring the missing nodes and drives back. Only if they are permanently lost, see `holdfast admin revive`", n, len(p.groups))
	} else if t := s.Redundancy.MayFail.Drives; t.Reads < 0 && len(p.View.Drives) > 0 {
		if p.groupsTolerate(driveUnit) < 0 && p.dataTolerates(driveUnit, false) >= 0 {
			say("requests for some objects are blocked, because their metadata group has no leader. An election takes seconds if a quorum of its replicas is reachable; otherwise bring the missing nodes and drives back")
		} else {
			say("too many drives are missing: some data may be unreadable until they are back")
		}
	} else if t.Writes < 0 && len(p.View.Drives) > 0 {
		say("writes fail, because too few drives can accept data: scheme %[2]s needs %[1]d. Bring drives back, or add more", p.View.Scheme.WriteQuorum(), p.View.Scheme)
	}
	if n := s.Repair.LostData; n > 0 {
		say("%d objects or parts cannot be read, because too few of their shards are left: `holdfast admin lost` lists them. Bring their drives back, or restore or delete them", n)
	}
	if n := s.Scrub.DamagedObjects; n > 0 {
		say("the last deep scrub found %d corrupt objects, which are listed in the logs: restore or delete them, and run `holdfast admin scrub --deep` again", n)
	}
	if n := max(s.Scrub.Undecided, s.Repair.DisputedData); n > 0 {
		say("%d objects or parts have inconsistent shards, so they cannot be repaired and may not survive the loss of a drive. "+
			"Run `holdfast admin scrub --deep`; if the logs list SSE-C objects, read them with their keys and run it again", n)
	}
	for i := range reports {
		if r := &reports[i]; r.err != nil {
			why := "is unreachable"
			if r.node.Alive {
				why = "did not respond in time"
			}
			say("node %s %s: start it, or check its log and its network. The stats shown here do not include it", p.nodeName(r.node.ID), why)
		} else if r.Losses {
			say("a drive of node %s has lost shards. A scrub is identifying them so that they can be rebuilt from other drives", p.nodeName(r.node.ID))
		}
		if n := reports[i].Unreached - unreached(p.View); n > 0 {
			say("node %s cannot reach %d drives that other nodes can. This is normal for a few seconds after their node restarts; otherwise check the network", p.nodeName(reports[i].node.ID), n)
		}
		for _, c := range reports[i].Corrupt {
			say("metadata on drive %s:%s is corrupt and waiting to be rebuilt: %s. If this persists, bring missing drives back; if none is missing, check the disk and restart the node",
				p.nodeName(reports[i].node.ID), c.Path, c.Reason)
		}
	}
	for i := range p.View.Drives {
		d := &p.View.Drives[i]
		name := fmt.Sprintf("drive %s (%s:%s)", d.ID.String()[:shortID], p.nodeName(d.Node), d.Status.Path)
		n := p.node(d.Node)
		switch {
		case d.State == metapb.Drive_GONE && !d.Removed:
			say("%s is lost%s; its data is being rebuilt on other drives", name, because(d.Status.Reason))
		case !inUse(d):
		case d.Status.Out && n != nil && n.Alive:
			say("%s is offline: %s. %s", name, d.Status.Reason, cmp.Or(p.advice[d.ID], diskAdvice))
		case !d.Alive:
			then := fmt.Sprintf("if it is not back within %s, its data will be rebuilt on other drives", plain(o.after(p.View.Settings)))
			if !p.Rebuilds(d.ID) {
				then = fmt.Sprintf("bring it back or replace it, because too few other drives are left to rebuild its data with scheme %s", p.View.Scheme)
			}
			say("%s is unreachable since %s UTC%s; %s", name, d.Since.UTC().Format(time.DateTime), because(d.Status.Reason), then)
		case d.Status.ReadOnly:
			say("%s is full: %s. Delete objects, add drives, or move other files off its file system", name, d.Status.Reason)
		case p.Fate(d.ID) == upkeep.Leaves && p.View.Settings.GetRebalancePaused():
			say("%s cannot be drained, because data movement is paused; run `holdfast admin rebalance resume`", name)
		}
	}
	all = append(all, p.groupLines()...)
	if n := s.Rebalance.WaitingShards; n > 0 {
		say("%d shards cannot move, because no drive can accept them: bring drives back, or add more", n)
	}
	return all
}
