package revive

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

// fakeGroups implements Groups. A group gets a leader at the third attempt to force its quorum.
type fakeGroups struct {
	status      raftgroup.Status
	forcedFrom  map[uint32][]id.Drive
	statusCalls int
	oldRelease  bool
	mu          sync.Mutex
	change      func(look int) // optional hook that runs before each Status call
}

func (g *fakeGroups) Status(context.Context) raftgroup.Status {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.statusCalls++; g.change != nil {
		g.change(g.statusCalls)
	}
	s := raftgroup.Status{Groups: slices.Clone(g.status.Groups), Drives: slices.Clone(g.status.Drives)}
	for i := range s.Drives {
		s.Drives[i].Histories = !g.oldRelease
	}
	return s
}

func (g *fakeGroups) Restore(_ context.Context, request replica.RestoreRequest) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	group, drive := request.Source.Group, request.Source.Drive
	if g.forcedFrom[group] = append(g.forcedFrom[group], drive); len(g.forcedFrom[group]) < 3 {
		return replica.ErrOverloaded
	}
	g.status.Groups[group].Leader = drive
	return nil
}

// TestReviveUsesOneReplicaPerLostGroup checks that only lost groups are recovered, each from a
// single replica. Forcing two replicas would produce two leaders.
func TestReviveUsesOneReplicaPerLostGroup(t *testing.T) {
	a, b, c, gone, away := id.Drive{1}, id.Drive{2}, id.Drive{3}, id.Drive{8}, id.Drive{9}
	has := func(d id.Drive, last uint64, voters ...id.Drive) raftgroup.ReplicaStatus {
		return raftgroup.ReplicaStatus{Drive: d, RaftID: 1, Last: last, LastTerm: 1, Voters: voters}
	}
	g := &fakeGroups{forcedFrom: map[uint32][]id.Drive{}, status: raftgroup.Status{
		Drives: []raftgroup.DriveStatus{{Drive: a}, {Drive: b}, {Drive: c}, {Drive: away, Out: "an I/O error"}},
		Groups: []raftgroup.GroupStatus{
			{Group: 0, Leader: a},
			// election in progress
			{Group: 1, Replicas: []raftgroup.ReplicaStatus{has(a, 5, a, b, gone), has(b, 5, a, b, gone)}},
			// b is a learner
			{Group: 2, Replicas: []raftgroup.ReplicaStatus{has(b, 9, a, gone, away), has(a, 7, a, gone, away)}},
			// equally up to date
			{Group: 3, Replicas: []raftgroup.ReplicaStatus{has(b, 7, b, c, gone, away, id.Drive{7}), has(c, 7, b, c, gone, away, id.Drive{7})}},
			// runs release 0.2.0
			{Group: 4, Replicas: []raftgroup.ReplicaStatus{{Drive: a, RaftID: 1, Last: 5}}},
			{Group: 5},
		},
	}}
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{Cluster: id.Cluster{1}, Groups: g, View: func() *cluster.View { return &cluster.View{} }, Logger: slog.New(slog.DiscardHandler)})
		defer r.Close()
		l, err := r.FindLosses(t.Context())
		if err != nil || len(l.Lost) != 3 || l.Lost[0].Number != 2 || l.Lost[1].Number != 3 || l.Lost[2].Number != 5 || len(l.Missing) != 3 {
			t.Errorf("%+v, %v", l, err)
		}
		g.status.Groups[3].Replicas = g.status.Groups[3].Replicas[:1] // another drive goes offline
		if _, err := r.Revive(t.Context(), l.Code); err == nil || len(g.forcedFrom) > 0 {
			t.Errorf("Revive accepted a stale code: %v, %v", err, g.forcedFrom)
		}
		if l, err = r.FindLosses(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Revive(t.Context(), ""); err == nil {
			t.Error("Revive succeeded without a code")
		}
		g.oldRelease = true
		if _, err := r.Revive(t.Context(), l.Code); !errors.Is(err, errOldNodes) {
			t.Errorf("with an old node: %v", err)
		}
		g.oldRelease = false
		l, err = r.Revive(t.Context(), l.Code)
		if err != nil || len(l.Lost) != 1 || l.Lost[0].Number != 5 {
			t.Errorf("%+v, %v", l, err)
		}
		for group, from := range map[uint32]id.Drive{2: a, 3: b} {
			for _, d := range g.forcedFrom[group] {
				if d != from {
					t.Errorf("group %d was recovered from %v", group, g.forcedFrom[group])
				}
			}
		}
		if len(g.forcedFrom) != 2 {
			t.Errorf("recovered groups: %v", g.forcedFrom)
		}
	})
}

// TestReviveAbortsIfDriveReturns covers a returning drive that has newer data than the replica
// chosen for recovery.
func TestReviveAbortsIfDriveReturns(t *testing.T) {
	a, b := id.Drive{1}, id.Drive{2}
	has := func(d id.Drive, last uint64) raftgroup.ReplicaStatus {
		return raftgroup.ReplicaStatus{Drive: d, RaftID: 1, Last: last, LastTerm: 1, Voters: []id.Drive{a, b, {3}, {4}, {5}}}
	}
	g := &fakeGroups{forcedFrom: map[uint32][]id.Drive{}, status: raftgroup.Status{
		Drives: []raftgroup.DriveStatus{{Drive: a}},
		Groups: []raftgroup.GroupStatus{{Group: 0, Replicas: []raftgroup.ReplicaStatus{has(a, 5)}}},
	}}
	g.change = func(look int) {
		if look == 3 { // call 1 generated the code, and call 2 verified it
			g.status.Drives = append(g.status.Drives, raftgroup.DriveStatus{Drive: b})
			g.status.Groups[0].Replicas = append(g.status.Groups[0].Replicas, has(b, 9))
		}
	}
	synctest.Test(t, func(t *testing.T) {
		r := New(Config{Cluster: id.Cluster{1}, Groups: g, View: func() *cluster.View { return &cluster.View{} }, Logger: slog.New(slog.DiscardHandler)})
		l, err := r.FindLosses(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := r.Revive(t.Context(), l.Code); err == nil || len(g.forcedFrom) > 0 {
			t.Errorf("got error %v, recovered groups %v", err, g.forcedFrom)
		}
		if l, err = r.FindLosses(t.Context()); err != nil || len(l.Lost) != 1 || l.Lost[0].From != b {
			t.Fatalf("%+v, %v", l, err)
		}
		if _, err := r.Revive(t.Context(), l.Code); err != nil || len(g.forcedFrom[0]) == 0 || g.forcedFrom[0][0] != b {
			t.Errorf("second attempt: got error %v, recovered groups %v", err, g.forcedFrom)
		}
	})
}
