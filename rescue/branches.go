package rescue

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"

	"holdfast/meta/history"
	"holdfast/rescue/disk"
)

// branch holds the copies of a group that belong to one history, latest first. A copy from before a
// fork belongs to several branches.
type branch []*disk.Replica

// splitBranches groups the copies of a group by history, and returns the current history first.
//
// A copy starts a branch unless a later copy is known to reflect its changes. In doubt, a copy both
// starts a branch and joins the later one, where it serves as a fallback for damaged records.
func splitBranches(replicas []*disk.Replica) (branches []branch) {
	disk.MarkForks(replicas)
	var unplaced []*disk.Replica
	for _, r := range slices.SortedStableFunc(slices.Values(replicas), func(a, b *disk.Replica) int {
		return cmp.Or(compareLogPositions(b.LastSeen, a.LastSeen), cmp.Compare(a.Origin, b.Origin), b.Taken.Compare(a.Taken))
	}) {
		if r.Tip().Index == 0 {
			unplaced = append(unplaced, r)
			continue
		}
		covered := false
		for i, b := range branches {
			plausible := !r.IsSuperseded() && generation(r) == generation(b[len(b)-1])
			if relation := b.relationOf(r, replicas); relation == disk.Ancestor || relation == disk.Unknown && plausible {
				branches[i], covered = append(b, r), covered || b.covers(r, relation)
			}
		}
		if !covered {
			branches = append(branches, branch{r})
		}
	}
	sortBranches(branches)
	for _, r := range unplaced {
		branches = placeByDrive(branches, r)
	}
	return branches
}

func generation(r *disk.Replica) uint16 { return history.Generation(r.Tip().Term) }

// relationOf returns the relation of r to the branch. Evidence about any file of the same backup
// among all copies applies to r as well.
func (b branch) relationOf(r *disk.Replica, all []*disk.Replica) (relation disk.Relation) {
	for _, same := range all {
		if same == r || isSameBackup(same, r) {
			for _, later := range b {
				if relation = max(relation, same.RelationTo(later)); isSameBackup(r, later) && later.Origin == disk.Backup {
					relation = max(relation, disk.Ancestor)
				}
			}
		}
	}
	return relation
}

func isSameBackup(a, b *disk.Replica) bool {
	return a.Origin == disk.Backup && a.Taken.Equal(b.Taken) && a.Tip() == b.Tip()
}

// covers reports whether the versions that r has and the branch lacks can be regarded as deleted.
func (b branch) covers(r *disk.Replica, relation disk.Relation) bool {
	switch {
	case r.Kept && generation(r) == generation(b[0]): // without a recovery, the mark means that records were lost
		return isSameBackup(r, b[0])
	case relation == disk.Ancestor:
		return true
	case history.IsRandomTerm(r.Tip().Term), r.Origin == disk.Live, r.Kept:
		return false
	}
	// Most backups of releases without lineages are older than every log. A backup is suspicious only
	// if the log position has moved backward since the previous backup.
	return !slices.ContainsFunc(b, func(later *disk.Replica) bool { return later.Origin == disk.Backup && later.Taken.Before(r.Taken) })
}

// sortBranches applies the server's order of precedence, as far as the drives show it: the latest
// recovery prevails unless it has lapsed, and then a history that no server has superseded. The length
// of a log does not rank the sides of a forked term, so the side with the latest change comes first.
// Ties stay in log order.
func sortBranches(branches []branch) {
	superseded := func(b, other branch) int {
		if slices.ContainsFunc(b, func(r *disk.Replica) bool { return r.IsSuperseded() && !slices.Contains(other, r) }) {
			return 1
		}
		return 0
	}
	lapsed := func(b branch) int {
		if b[0].Lapsed {
			return 1
		}
		return 0
	}
	unplaced := func(b branch) int { // a backup has no log that could show its side of a fork
		if b[0].Origin == disk.Backup && b[0].InForkedTerm {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(branches, func(a, b branch) int {
		return cmp.Or(lapsed(a)-lapsed(b), b.lastRecovery().Time.Compare(a.lastRecovery().Time), cmp.Compare(generation(b[0]), generation(a[0])),
			unplaced(a)-unplaced(b), superseded(a, b)-superseded(b, a), cmp.Compare(b[0].Tip().Term, a[0].Tip().Term), cmp.Compare(b[0].LastChangeMs, a[0].LastChangeMs))
	})
}

// placeByDrive adds a copy that has lost its log position to the branches of its drive's other
// replicas, or else to the current branch. After a recovery, such a copy also starts a branch.
func placeByDrive(branches []branch, r *disk.Replica) []branch {
	placed := false
	for i, b := range branches {
		if slices.ContainsFunc(b, func(o *disk.Replica) bool { return o.Drive == r.Drive && o.Origin != disk.Backup }) {
			branches[i], placed = append(b, r), true
		}
	}
	if !placed && len(branches) > 0 {
		branches[0], placed = append(branches[0], r), generation(branches[0][0]) == 0
	}
	if !placed {
		branches = append(branches, branch{r})
	}
	return branches
}

func (b branch) lastRecovery() history.Recovery {
	return slices.MaxFunc(b, func(x, y *disk.Replica) int { return x.LastRecovery().Time.Compare(y.LastRecovery().Time) }).LastRecovery()
}

// name returns a name that the branches of all groups share if they follow the same recovery. It is
// valid in file names and bucket names.
func (b branch) name() string {
	recovery := regexp.MustCompile("^[0-9a-z]{0,8}").FindString(b.lastRecovery().ID)
	return "history-" + cmp.Or(recovery, fmt.Sprint(generation(b[0])))
}

// otherBranch is a history of a group other than the current one.
type otherBranch struct {
	sourceSet
	name string
	// drives lists the paths of the drives that have its latest copy or a divergent copy.
	drives []string
	// diverged is set if the branch has committed an entry that the current history lacks.
	diverged bool
}

// selectBranches chooses the sources of each history of a group.
func selectBranches(replicas []*disk.Replica) (current sourceSet, others []otherBranch) {
	uses, lostLater := map[string]int{}, false
	for _, b := range splitBranches(replicas) {
		// The log of a deposed leader can diverge, and still shows which entries it has acknowledged.
		witnesses := slices.DeleteFunc(slices.Clone(replicas), func(r *disk.Replica) bool {
			return !slices.Contains(b, r) && (generation(r) != generation(b[0]) || slices.ContainsFunc(b, r.Contradicts))
		})
		switch s := selectSources(b, witnesses); {
		case len(s.sources) == 0:
			lostLater = true
			diverged := func(r *disk.Replica) bool { return slices.ContainsFunc(current.replicas, r.Contradicts) }
			current.incomplete = current.incomplete || slices.ContainsFunc(b, diverged) // another history is unreadable
		case len(current.sources) == 0:
			current = s
			current.incomplete = s.incomplete || lostLater
		default:
			other := otherBranch{sourceSet: s, name: b.name(), drives: []string{b[0].Drive}}
			if uses[other.name]++; uses[other.name] > 1 {
				other.name += fmt.Sprint("-", uses[other.name])
			}
			for _, r := range b {
				if !slices.Contains(current.replicas, r) && slices.ContainsFunc(current.replicas, r.Contradicts) {
					other.drives, other.diverged = append(other.drives, r.Drive), true
				}
			}
			others = append(others, other)
		}
	}
	return current, others
}
