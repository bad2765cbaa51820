package operations

import (
	"context"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
)

// Rollback describes the writes that the pending recoveries may have discarded.
type Rollback struct {
	// From and To limit the period in which these writes were acknowledged. From is zero if unknown.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// Groups holds the start of the period for each group that was rolled back.
	Groups map[uint32]time.Time `json:"groups"`
}

// PendingRollback returns the rollback that has not been acknowledged, or nil if there is none. It
// ignores groups that continued from a running voter, or that have all writes from before a live copy.
func (o *Operator) PendingRollback(ctx context.Context) (*Rollback, error) {
	cs := o.cachedState(ctx)
	all, err := o.syncRecoveries(ctx, cs)
	pending := all.Pending()
	if err != nil || len(pending) == 0 {
		return nil, err
	}
	var found *Rollback
	for _, g := range cs.groups {
		if !cs.hasLeader(g.Group) { // only the leader reports the group's recoveries
			return nil, kind.New(kind.Unavailable, "operations: cannot check for a rollback: metadata group %d has no leader", g.Group)
		}
		for _, r := range g.Recoveries {
			if r.Complete || r.Source == string(replica.RunningVoter) || !slices.ContainsFunc(pending, func(p cluster.Recovery) bool { return p.ID == r.ID }) {
				continue
			}
			if found == nil {
				found = &Rollback{From: r.SourceTime, Groups: map[uint32]time.Time{}}
			}
			if from, known := found.Groups[g.Group]; !known || r.SourceTime.Before(from) {
				found.Groups[g.Group] = r.SourceTime
			}
			if r.SourceTime.Before(found.From) {
				found.From = r.SourceTime
			}
			if r.Time.After(found.To) {
				found.To = r.Time
			}
		}
	}
	return found, nil
}
