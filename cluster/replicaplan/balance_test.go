package replicaplan

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// fakeReplicas simulates the membership of all groups, as seen by their leaders.
type fakeReplicas struct {
	mu           sync.Mutex
	t            *testing.T
	members      [][]id.Drive
	degraded     map[uint32]bool
	moving       map[uint32]bool
	learner      map[uint32]id.Drive // targets of the moves in progress
	moves        int
	begun        int // moves that added a new learner
	moveDuration time.Duration
	fail         error
}

// newFakeReplicas assigns replicas to drives round-robin, as in a newly formed cluster.
func newFakeReplicas(t *testing.T, groups, factor int, drives []id.Drive) *fakeReplicas {
	r := &fakeReplicas{t: t, degraded: map[uint32]bool{}, moving: map[uint32]bool{}, learner: map[uint32]id.Drive{}, moveDuration: 3 * time.Second}
	for g := range groups {
		var members []id.Drive
		for k := range factor {
			members = append(members, drives[(g+k)%len(drives)])
		}
		r.members = append(r.members, members)
	}
	return r
}

func (r *fakeReplicas) allMembers(context.Context) map[uint32][]id.Drive {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[uint32][]id.Drive{}
	for g, members := range r.members {
		all[uint32(g)] = slices.Clone(members)
		if d, ok := r.learner[uint32(g)]; ok {
			all[uint32(g)] = append(all[uint32(g)], d)
		}
	}
	return all
}

// moveCount returns the number of moves attempted.
func (r *fakeReplicas) moveCount() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.moves
}

func (r *fakeReplicas) countsByDrive() map[id.Drive]int {
	n := map[id.Drive]int{}
	for _, members := range r.allMembers(context.Background()) {
		for _, d := range members {
			n[d]++
		}
	}
	return n
}

// leaderView implements Groups for a node that leads the groups for which led returns true.
type leaderView struct {
	*fakeReplicas
	led func(uint32) bool
}

func (v leaderView) IsLeader(g uint32) bool { return v.led(g) }

func (leaderView) Groups() uint32 { return 16 }

func (leaderView) SetRole(context.Context, uint32, id.Drive, replica.Role) error {
	return errors.New("unexpected role change")
}

func (v leaderView) CancelMove(_ context.Context, g uint32) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.learner, g)
	return nil
}

func (v leaderView) Status(context.Context) raftgroup.Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	var s raftgroup.Status
	for g, members := range v.members {
		st := raftgroup.GroupStatus{Group: uint32(g)}
		if v.led(uint32(g)) {
			st.Leader = members[0]
			for i, d := range members {
				st.Members = append(st.Members, raftgroup.MemberStatus{RaftID: uint64(i + 1), Drive: d, Voter: true, Active: !v.degraded[uint32(g)] || i > 0})
			}
			if d, ok := v.learner[uint32(g)]; ok {
				st.Members = append(st.Members, raftgroup.MemberStatus{RaftID: 100, Drive: d})
			}
		}
		s.Groups = append(s.Groups, st)
	}
	return s
}

func (v leaderView) MoveReplica(ctx context.Context, g uint32, from, to id.Drive) error {
	v.mu.Lock()
	i := slices.Index(v.members[g], from)
	if !v.led(g) || v.moving[g] || v.degraded[g] || i < 0 || slices.Contains(v.members[g], to) {
		v.t.Errorf("group %d: invalid move from %s to %s, moving %t, degraded %t", g, from, to, v.moving[g], v.degraded[g])
	}
	v.moving[g] = true
	v.moves++
	if v.learner[g] != to {
		v.learner[g] = to
		v.begun++
	}
	v.mu.Unlock()
	for begin := time.Now(); time.Since(begin) < v.moveDuration && v.led(g) && ctx.Err() == nil; { // simulate the snapshot transfer
		time.Sleep(100 * time.Millisecond)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.moving[g] = false
	switch {
	case !v.led(g): // leadership changed during the move; the learner remains
		return replica.ErrNotLeader
	case ctx.Err() != nil:
		return ctx.Err()
	case v.fail != nil:
		delete(v.learner, g)
		return v.fail
	}
	delete(v.learner, g)
	v.members[g][i] = to
	return nil
}

// startLeaders starts a Manager on each of n nodes. Each node leads every nth group.
func (e *testEnv) startLeaders(r *fakeReplicas, n int) (all []*Manager, stop func()) {
	var stops []func()
	for i := range n {
		cfg := e.config()
		cfg.Groups, cfg.Members = leaderView{r, func(g uint32) bool { return int(g)%n == i }}, r.allMembers
		b, stop := e.start(cfg)
		all, stops = append(all, b), append(stops, stop)
	}
	return all, func() {
		for _, stop := range stops {
			stop()
		}
	}
}

func minMaxCount(counts map[id.Drive]int, drives []id.Drive) (lo, hi int) {
	lo, hi = 1<<30, 0
	for _, d := range drives {
		lo, hi = min(lo, counts[d]), max(hi, counts[d])
	}
	return lo, hi
}

// A newly formed cluster needs no moves. After a node joins, the number of moves must be close to
// the number of replicas that it receives, and the moves must then stop.
func TestReplicasRebalanceWhenNodeJoins(t *testing.T) {
	slowtest.Integration(t)
	for _, c := range []struct {
		nodes, drives, factor int
		planned               bool // start from ReplicaPlan instead of round-robin
	}{{4, 1, 3, false}, {4, 1, 3, true}, {4, 2, 7, false}, {4, 2, 7, true}, {6, 1, 5, false}, {8, 4, 5, true}} {
		if testing.Short() && c.nodes*c.drives > 4 {
			continue // takes ten times as long under the race detector
		}
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, c.nodes, c.drives)
			r := newFakeReplicas(t, 17, c.factor, w.interleavedDriveIDs(c.nodes))
			if c.planned {
				f := shardmove.NewDriveSet(w.layout.View())
				r.members = placement.ReplicaPlan(f.Candidates(f.AcceptsShards), 17, c.factor)
			}
			_, stop := w.startLeaders(r, c.nodes)
			defer stop()
			time.Sleep(time.Minute)
			if n := r.moveCount(); n > 0 {
				t.Errorf("%+v: %d moves in a balanced cluster", c, n)
			}
			joined := w.addNode(c.drives)
			time.Sleep(30 * time.Minute)
			counts, arrived, moves := r.countsByDrive(), 0, r.moveCount()
			for _, d := range joined {
				arrived += counts[d]
			}
			share := float64(17*c.factor) / float64(c.nodes+1)
			lo, hi := minMaxCount(counts, w.driveIDs())
			t.Logf("%+v: %d moves, the new node has %d replicas, its share is %.1f; the drives have %d to %d", c, moves, arrived, share, lo, hi)
			if float64(arrived) < share-1.5*float64(c.drives) || moves > arrived+arrived/2+2 {
				t.Errorf("%+v: %d moves, the new node has %d replicas, its share is %.1f", c, moves, arrived, share)
			}
			time.Sleep(time.Hour)
			if n := r.moveCount(); n != moves {
				t.Errorf("%+v: %d more moves in an hour", c, n-moves)
			}
		})
	}
}

// interleavedDriveIDs returns the drive IDs ordered so that adjacent drives are on different nodes.
func (e *testEnv) interleavedDriveIDs(nodes int) (names []id.Drive) {
	all := e.driveIDs()
	per := len(all) / nodes
	for k := range per {
		for n := range nodes {
			names = append(names, all[n*per+k])
		}
	}
	return names
}

func TestReplicasLeaveDrainingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 5, 2)
		r := newFakeReplicas(t, 17, 5, w.interleavedDriveIDs(5))
		nodes, stop := w.startLeaders(r, 5)
		defer stop()
		w.layout.update(func(v *cluster.View) { v.Nodes[2].State = metapb.Node_DRAINING })
		drained := []id.Drive{w.driveIDs()[4], w.driveIDs()[5]}
		need := r.countsByDrive()[drained[0]] + r.countsByDrive()[drained[1]]
		w.waitFor("moves have started", func() bool { return r.moveCount() > 0 })
		w.waitFor("Progress counts what is left", func() bool {
			n := int64(0)
			for _, b := range nodes {
				n += b.Progress().Draining[drained[0]]
			}
			return n > 0
		})
		w.waitFor("empty", func() bool { return r.countsByDrive()[drained[0]]+r.countsByDrive()[drained[1]] == 0 })
		if n := r.moveCount(); n < need || n > need+len(nodes) { // a leader that has finished early may start to balance
			t.Errorf("%d moves, %d were required", n, need)
		}
	})
}

// No replica of a degraded group may move. Failed moves must be retried.
func TestDegradedGroupKeepsItsMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
		r := newFakeReplicas(t, 17, 3, w.driveIDs())
		r.degraded[4], r.degraded[0] = true, true
		before := r.allMembers(t.Context())
		_, stop := w.startLeaders(r, 2)
		defer stop()
		w.layout.updateDrive(w.driveIDs()[0], func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		time.Sleep(10 * time.Minute) // less than the repair delay
		for g, members := range r.allMembers(t.Context()) {
			if r.degraded[g] && !slices.Equal(members, before[g]) || !r.degraded[g] && slices.Contains(members, w.driveIDs()[0]) {
				t.Errorf("group %d: %v, it had %v", g, members, before[g])
			}
		}
		r.mu.Lock()
		clear(r.degraded)
		r.fail = errors.New("no majority")
		r.mu.Unlock()
		time.Sleep(6 * time.Minute)
		if s := jobs.Merge(w.runner.Statuses()...); s.State != jobs.Failing || !strings.Contains(s.LastError, "no majority") {
			t.Errorf("job status: %+v", s)
		}
		r.mu.Lock()
		r.fail = nil
		r.mu.Unlock()
		w.waitFor("empty", func() bool { return r.countsByDrive()[w.driveIDs()[0]] == 0 })
		w.waitFor("the job is idle", func() bool { return jobs.Merge(w.runner.Statuses()...).State == jobs.Idle })
	})
}

// When zones are added, replicas must move to use them even if the drives are balanced.
func TestReplicasSpreadAcrossNewZones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 6, 1)
		r := newFakeReplicas(t, 17, 3, w.driveIDs())
		w.layout.update(func(v *cluster.View) {
			for i := range v.Drives {
				v.Drives[i].Zone = fmt.Sprint("rack", i/2)
			}
		})
		_, stop := w.startLeaders(r, 3)
		defer stop()
		time.Sleep(30 * time.Minute)
		f := shardmove.NewDriveSet(w.layout.View())
		for g, members := range r.allMembers(t.Context()) {
			zones := map[string]bool{}
			for _, d := range members {
				zones[f.Drive(d).Zone] = true
			}
			if len(zones) != 3 {
				t.Errorf("group %d is in %d zones of 3", g, len(zones))
			}
		}
	})
}

// A move from a staying drive must not increase crowding. Its target must accept replicas and must
// not already be a member.
func TestReplicaMoveNeverReducesSpread(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 2))
	w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 5, 3)
	chosen := 0
	for range 3000 {
		w.layout.update(func(v *cluster.View) {
			for i := range v.Drives {
				v.Drives[i].Alive = rng.IntN(6) > 0
				v.Drives[i].Zone = fmt.Sprint(v.Drives[i].Node[0] % 3)
			}
		})
		f := shardmove.NewDriveSet(w.layout.View())
		names := w.driveIDs()
		rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		g := raftgroup.GroupStatus{Group: uint32(rng.IntN(17)), Leader: names[0]}
		counts := map[id.Drive]int{}
		for i, d := range names {
			if counts[d] = rng.IntN(12); i < 5 {
				g.Members = append(g.Members, raftgroup.MemberStatus{Drive: d, Voter: true, Active: true})
			}
		}
		s := newSituation(f.View, &g, 0)
		s.counts = counts
		next := s.next()
		from, to := next.from, next.to
		if from.IsZero() {
			continue
		}
		chosen++
		members := slices.Clone(names[:5])
		dist := crowdingScorer(f.Candidates(func(id.Drive) bool { return true }))
		before := dist(members)
		if i := slices.Index(members, from); i < 0 || slices.Contains(members, to) || !f.AcceptsShards(to) {
			t.Fatalf("from %s to %s", from, to)
		} else {
			members[i] = to
		}
		if after := dist(members); after > before || after == before && counts[from]-counts[to] < 2 {
			t.Fatalf("from %s to %s: crowding %d, it was %d; %d and %d replicas", from, to, after, before, counts[from], counts[to])
		}
	}
	if chosen < 500 {
		t.Errorf("%d moves", chosen)
	}
}

func (e *testEnv) driveIDs() (names []id.Drive) {
	for _, d := range e.layout.View().Drives {
		names = append(names, d.ID)
	}
	return names
}
