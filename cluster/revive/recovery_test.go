package revive

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

// failingFlush simulates a drive that cannot store a forced quorum.
type failingFlush struct {
	fakeGroups
	last atomic.Pointer[replica.RestoreRequest]
}

func (f *failingFlush) Restore(_ context.Context, request replica.RestoreRequest) error {
	f.last.Store(&request)
	return kind.New(kind.Unavailable, "flush failed")
}

func TestFailedRecoveryEndsAndReportsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, f := id.Drive{1}, &failingFlush{}
		f.status.Groups = []raftgroup.GroupStatus{{Replicas: []raftgroup.ReplicaStatus{{Drive: a, RaftID: 1, Voters: []id.Drive{a, {8}, {9}}}}}}
		r := New(Config{Groups: f, View: func() *cluster.View { return &cluster.View{} }, Logger: slog.New(slog.DiscardHandler)})
		if l, err := r.Revive(t.Context(), r.assessGroups(t.Context()).Code); err != nil || !l.Restoring {
			t.Errorf("Revive = %+v, %v", l, err)
		}
		time.Sleep(2 * reviveTimeout)
		if l, _ := r.FindLosses(t.Context()); l.Restoring || !strings.Contains(l.RestoreError, "flush failed") {
			t.Errorf("FindLosses = %+v", l)
		}
	})
}

// Another group was recovered while the clock was a year ahead. Only its leader reports that.
func TestRecoveryIsLaterThanOneWithWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, f, future := id.Drive{1}, &failingFlush{}, time.Now().AddDate(1, 0, 0)
		f.status.Groups = []raftgroup.GroupStatus{
			{Replicas: []raftgroup.ReplicaStatus{{Drive: a, RaftID: 1, Voters: []id.Drive{a, {8}, {9}}}}},
			{Group: 1, Leader: a, Recoveries: []history.Recovery{{ID: "earlier", Time: future}}},
		}
		r := New(Config{Groups: f, View: func() *cluster.View { return &cluster.View{} }, Logger: slog.New(slog.DiscardHandler)})
		if _, err := r.Revive(t.Context(), r.assessGroups(t.Context()).Code); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * reviveTimeout)
		if got := f.last.Load().Recovery.Time; !got.After(future) {
			t.Errorf("time of the recovery = %v, want a time after %v", got, future)
		}
	})
}

func TestGroupWithOutdatedOrDivergedVotersIsLost(t *testing.T) {
	a, b := id.Drive{1}, id.Drive{2}
	has := func(d id.Drive, index, term uint64, voters ...id.Drive) raftgroup.ReplicaStatus {
		h := &history.History{Last: history.EntryID{Index: index, Term: term}}
		return raftgroup.ReplicaStatus{Drive: d, RaftID: 1, Last: index, LastTerm: term, Voters: voters, History: h}
	}
	outdated, standby := has(a, 5, 2, a), has(b, 9, 2, a)
	outdated.Outdated, standby.Standbys = true, []id.Drive{b}
	longerTail, superseded := has(a, 12, 2, a, b), has(b, 9, 3, a, b)
	longerTail.History.Last.Index, superseded.LacksRecovery = 5, true
	for _, replicas := range [][]raftgroup.ReplicaStatus{{outdated, standby}, {longerTail, superseded}, {has(a, 9, 2, a, b, id.Drive{3}), has(b, 9, 3, a, b, id.Drive{3})}} {
		if plan, lost := detectQuorumLoss(&raftgroup.GroupStatus{Replicas: replicas}); !lost || plan.From != b {
			t.Errorf("%+v: lost = %t, plan = %+v", replicas, lost, plan)
		}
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
		"igggm": {{5}},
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

func TestForcedQuorumIsNotRetriedOnceGroupHasLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &fakeGroups{forcedFrom: map[uint32][]id.Drive{}, status: raftgroup.Status{Groups: []raftgroup.GroupStatus{{Leader: id.Drive{8}}}}}
		r := New(Config{Groups: g, Logger: slog.New(slog.DiscardHandler)})
		if err := r.forceQuorum(t.Context(), replica.RestoreRequest{}); err != nil || len(g.forcedFrom[0]) != 1 {
			t.Errorf("%d attempts, %v", len(g.forcedFrom[0]), err)
		}
	})
}
