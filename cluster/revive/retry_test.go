package revive

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
)

// An interrupted attempt has left a replica whose decision to vote for the lost members is not yet
// durable.
func TestRepeatedReviveFlushesEarlierDecision(t *testing.T) {
	const never = 0
	for _, tc := range []struct {
		name      string
		electedAt int  // number of the status query at which the replica becomes leader
		otherLost bool // another group has no replica left
	}{
		{"still electing", 6, false},
		{"never elected", never, false},
		{"elected, another group lost", 1, true},
		{"never elected, another group lost", never, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, gone := id.Drive{1}, []id.Drive{{8}, {9}}
				f := &failingFlush{}
				f.status.Groups = []raftgroup.GroupStatus{{Replicas: []raftgroup.ReplicaStatus{
					{Drive: a, RaftID: 1, Voters: append([]id.Drive{a}, gone...), VotesFor: gone},
				}}}
				if tc.otherLost {
					f.status.Groups = append(f.status.Groups, raftgroup.GroupStatus{Group: 1})
				}
				f.change = func(look int) {
					if look == tc.electedAt {
						f.status.Groups[0].Leader = a
					}
				}
				r := New(Config{
					Groups: f, ResetStartTokens: func(context.Context) error { return nil },
					View: func() *cluster.View { return &cluster.View{} }, Logger: slog.New(slog.DiscardHandler),
				})
				_, err := r.Revive(t.Context(), confirmationCode(r.assessGroups(t.Context())))
				if tc.electedAt == never && !kind.Is(err, kind.Timeout) || tc.electedAt != never && (err != nil || !f.durable) {
					t.Errorf("got error %v; the decision is durable: %t", err, f.durable)
				}
			})
		})
	}
}
