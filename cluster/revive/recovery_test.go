package revive

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
)

var errFlush = errors.New("flush failed")

// failingFlush simulates one group in which forcing a quorum takes effect immediately, but the
// first calls return an error.
type failingFlush struct {
	fakeGroups
	failures int
	durable  bool
}

func (f *failingFlush) ForceQuorum(_ context.Context, _ uint32, drive id.Drive, lost []id.Drive) error {
	g := &f.status.Groups[0]
	g.Leader, g.Replicas[0].VotesFor = drive, lost
	if f.failures--; f.failures >= 0 {
		return errFlush
	}
	f.durable = true
	return nil
}

func TestReviveSucceedsOnlyWhenDurable(t *testing.T) {
	for _, failures := range []int{2, 1000} {
		synctest.Test(t, func(t *testing.T) {
			a := id.Drive{1}
			f := &failingFlush{failures: failures}
			f.status.Groups = []raftgroup.GroupStatus{{Replicas: []raftgroup.ReplicaStatus{{Drive: a, RaftID: 1, Voters: []id.Drive{a, {8}, {9}}}}}}
			r := New(Config{
				Groups: f, ResetStartTokens: func(context.Context) error { return nil },
				View: func() *cluster.View { return &cluster.View{} }, Logger: slog.New(slog.DiscardHandler),
			})
			code := r.assessGroups(t.Context()).Code
			for attempt := range 2 {
				_, err := r.Revive(t.Context(), code)
				if f.durable != (failures == 2) || f.durable != (err == nil) || err != nil && !strings.Contains(err.Error(), errFlush.Error()) {
					t.Errorf("%d failures, attempt %d: durable %t, error %v", failures, attempt, f.durable, err)
				}
			}
		})
	}
}

func TestLossOfGroupWithGaps(t *testing.T) {
	// Each letter is a voter: intact, with a gap, or missing. The first has the newest log.
	for voters, wantGone := range map[string][]id.Drive{
		"g":     nil,
		"ggg":   nil,
		"iiigm": nil,
		"gim":   {{3}},
		"igm":   {{3}},
		"iiggm": {{5}},
		"igggm": {{5}, {2}, {3}, {4}},
	} {
		var g raftgroup.GroupStatus
		all := []id.Drive{{1}, {2}, {3}, {4}, {5}}[:len(voters)]
		for i, state := range voters {
			if state != 'm' {
				g.Replicas = append(g.Replicas, raftgroup.ReplicaStatus{Drive: all[i], RaftID: 1, Voters: all, Gap: state == 'g'})
			}
		}
		if got, lost := detectQuorumLoss(&g); lost != (wantGone != nil) || !slices.Equal(got.Gone, wantGone) {
			t.Errorf("%s: lost %t without %v, want %v", voters, lost, got.Gone, wantGone)
		}
	}
}
