package metabackup

import (
	"context"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
)

const (
	// keptGenerations is the number of generations that a group normally has.
	keptGenerations = 2
	// shrinkRetention is how long the last backup is kept after its group shrank to less than half.
	// A mass deletion cannot be distinguished from a database that silently lost its records.
	shrinkRetention = 30 * 24 * time.Hour
	// maxReportedTerms limits the size of Copy.History, which is part of every status.
	maxReportedTerms = 32
	// legacyRollbackGap is less than the number of indexes that a rollback by release 0.5.0 skipped. The gap
	// is the only trace of such a rollback.
	legacyRollbackGap = 1 << 35
)

// setLineage sets c.History and c.Recovered from the group's encoded configuration.
func (c *Copy) setLineage(encoded []byte) {
	if config, err := raftgroup.DecodeConfig(encoded); err == nil && len(config.Lineage.Ends) > 0 {
		ends := config.Lineage.Ends
		c.History = &history.History{Lineage: history.Lineage{Ends: ends[max(0, len(ends)-maxReportedTerms):]}, Last: c.lastEntry()}
		c.Recovered = config.Lineage.LastRecovery().Time
	}
}

func (c *Copy) lastEntry() history.EntryID { return history.EntryID{Index: c.Index, Term: c.Term} }

// mayLack reports whether an earlier backup may have changes that are not in the history of c.
func (c *Copy) mayLack(earlier *Copy) bool {
	if h, last := c.History, earlier.lastEntry(); h != nil && (h.Contains(last) || h.Excludes(last)) {
		return h.Excludes(last)
	}
	return !c.Recovered.Equal(earlier.Recovered) || c.Index > earlier.Index+legacyRollbackGap
}

// planRetention returns the generations to delete, and the generations to keep permanently because
// their group was reinitialized or rolled back afterward. all is sorted newest first.
func planRetention(all []generation, now time.Time) (obsolete, permanent []generation) {
	newerDrives := map[id.Drive]bool{}
	for i := 1; i < len(all); i++ {
		g, next := all[i], all[i-1]
		for _, d := range next.inUse {
			newerDrives[d] = true
		}
		shrank := !slices.ContainsFunc(all[:i], func(newer generation) bool { return newer.Size >= g.Size/2 })
		switch {
		case next.Index < g.Index, next.Term < g.Term, next.mayLack(&g.Copy), next.Index == g.Index && next.Size < g.Size/2:
			permanent = append(permanent, g)
		case i < keptGenerations, len(newerDrives) < max(1, len(g.inUse)):
		case !shrank || now.Sub(g.Time) >= shrinkRetention:
			obsolete = append(obsolete, g)
		}
	}
	return obsolete, permanent
}

// prune applies planRetention to the reachable copies of a group. It deletes nothing until all
// permanent generations are marked, because their successors are the evidence for keeping them.
func (j *Job) prune(ctx context.Context, inv *inventory, group uint32) {
	obsolete, permanent := planRetention(inv.generations[group], inv.now)
	for _, g := range permanent {
		_, err := j.callDrives(ctx, inv.view, g.drives, call{Op: opKeep, Group: group, Time: g.Time})
		j.cfg.Logger.Warn("keeping a metadata backup that is ahead of its group", "group", group, "taken", g.Time, "error", err)
		if err != nil {
			return
		}
	}
	for _, g := range obsolete {
		if _, err := j.callDrives(ctx, inv.view, g.drives, call{Op: opDelete, Group: group, Time: g.Time}); err != nil {
			j.cfg.Logger.Warn("cannot delete an old metadata backup; will retry", "group", group, "error", err)
		}
	}
}
