package replicaplan

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// The new leader must resume the move immediately, using the existing learner.
func TestNewLeaderResumesReplicaMove(t *testing.T) {
	for what, change := range map[string]func(w *testEnv){
		"a node joins":       func(w *testEnv) { w.addNode(1) },
		"a drive is drained": func(w *testEnv) { w.layout.updateDrive(w.driveIDs()[0], setDraining) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
			r := newFakeReplicas(t, 17, 3, w.driveIDs())
			var second atomic.Bool
			for i := range 2 {
				cfg := w.config()
				cfg.Groups, cfg.Members = leaderView{r, func(uint32) bool { return second.Load() == (i == 1) }}, r.allMembers
				_, stop := w.start(cfg)
				defer stop()
			}
			time.Sleep(20 * time.Minute)
			was := r.moveCount()
			change(w)
			w.waitFor(what+": a move has begun", func() bool { return r.moveCount() > was })
			time.Sleep(1050 * time.Millisecond) // a move takes three seconds
			second.Store(true)
			time.Sleep(3 * time.Second)
			r.mu.Lock()
			defer r.mu.Unlock()
			if r.moves-was != 2 || r.begun-was != 1 {
				t.Errorf("%s: %d moves, %d with a new learner", what, r.moves-was, r.begun-was)
			}
		})
	}
}

func setDraining(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING }

// stuckMoveGroups blocks moves in group 0 until they are canceled.
type stuckMoveGroups struct{ leaderView }

func (s stuckMoveGroups) MoveReplica(ctx context.Context, g uint32, from, to id.Drive) error {
	if g != 0 {
		return s.leaderView.MoveReplica(ctx, g, from, to)
	}
	<-ctx.Done()
	return ctx.Err()
}

// A move to an offline drive is canceled soon, so that other groups can proceed.
func TestMoveToOfflineDriveDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
		r := newFakeReplicas(t, 17, 3, w.driveIDs())
		cfg := w.config()
		cfg.Groups, cfg.Members = stuckMoveGroups{leaderView{r, func(uint32) bool { return true }}}, r.allMembers
		_, stop := w.start(cfg)
		defer stop()
		w.layout.updateDrive(w.driveIDs()[0], setDraining) // this drive has a replica of group 0
		time.Sleep(20 * time.Second)
		if r.moveCount() > 0 {
			t.Fatal("a replica moved although group 0 comes first and is stuck")
		}
		for _, d := range w.driveIDs()[3:] { // one of these is the target
			w.layout.updateDrive(d, func(d *cluster.DriveView) { d.Alive = false })
		}
		time.Sleep(30 * time.Second)
		if r.moveCount() == 0 {
			t.Error("the other groups still wait for a move to a drive that is gone")
		}
	})
}

func TestNewDrivesUseShorterDebounce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
		r := newFakeReplicas(t, 17, 3, w.driveIDs())
		cfg := w.config()
		cfg.Groups, cfg.Members = leaderView{r, func(uint32) bool { return true }}, r.allMembers
		b, stop := w.start(cfg)
		defer stop()
		was := 0
		begun := func() bool { return r.moveCount() > was }
		time.Sleep(20 * time.Minute)
		was = r.moveCount()
		w.addNode(1)
		time.Sleep(2 * time.Second)
		w.addNode(1) // equivalent to another drive of the same node registering
		time.Sleep(2 * time.Second)
		if begun() {
			t.Error("moves started while drives were still being added")
		}
		if time.Sleep(4 * time.Second); !begun() {
			t.Error("no move started within 6 s after drives were added")
		}
		w.waitFor("level", func() bool { p := b.Progress(); return p.Surveyed && p.LeftReplicas == 0 })
		moved := r.moveCount()
		time.Sleep(time.Minute)
		w.layout.updateDrive(w.driveIDs()[1], func(d *cluster.DriveView) { d.Alive = false })
		time.Sleep(2 * time.Second)
		w.layout.updateDrive(w.driveIDs()[1], func(d *cluster.DriveView) { d.State, d.Alive = metapb.Drive_DRAINING, true })
		time.Sleep(2 * time.Second)
		w.addNode(1) // must not shorten the delay
		if time.Sleep(6 * time.Second); r.moveCount() != moved {
			t.Error("moves started too soon after an existing drive changed")
		}
	})
}

// Progress must not report completion until the replicas have been surveyed too.
func TestProgressWaitsForReplicaSurvey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
		r := newFakeReplicas(t, 17, 3, w.driveIDs())
		nodes, stop := w.startLeaders(r, 3)
		defer stop()
		known := func() (left int64, ok bool) {
			ok = true
			for _, b := range nodes {
				p := b.Progress()
				left, ok = left+p.LeftReplicas, ok && p.Surveyed
			}
			return left, ok
		}
		time.Sleep(20 * time.Minute)
		if left, ok := known(); left != 0 || !ok {
			t.Fatalf("in a balanced cluster: %d left, surveyed %t", left, ok)
		}
		was := r.moveCount()
		w.addNode(1)
		for range 600 {
			synctest.Wait()
			if left, ok := known(); ok && left == 0 {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		moved := r.moveCount()
		if time.Sleep(20 * time.Minute); moved == was || r.moveCount() != moved {
			t.Errorf("%d moves when completion was reported, %d in the end", moved-was, r.moveCount()-was)
		}
	})
}

// A move can be interrupted by a leader change while rebalancing is paused, or stop being useful.
func TestInterruptedMoveLeavesNoLearner(t *testing.T) {
	for what, change := range map[string]func(v *cluster.View){
		"rebalancing is paused":  func(v *cluster.View) { v.Settings = &metapb.Settings{RebalancePaused: true} },
		"the target is draining": func(v *cluster.View) { setDraining(&v.Drives[5]) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
			r := newFakeReplicas(t, 17, 3, w.driveIDs())
			var second atomic.Bool
			for i := range 2 {
				cfg := w.config()
				cfg.Groups, cfg.Members = leaderView{r, func(uint32) bool { return second.Load() == (i == 1) }}, r.allMembers
				_, stop := w.start(cfg)
				defer stop()
			}
			time.Sleep(10 * time.Minute)
			was := r.moveCount()
			w.addNode(1)
			w.waitFor("a move has begun", func() bool { return r.moveCount() > was })
			time.Sleep(50 * time.Millisecond) // so that the old leader's move ends before the new leader's next poll
			w.layout.update(change)
			second.Store(true)
			time.Sleep(7 * time.Second)
			r.mu.Lock()
			defer r.mu.Unlock()
			if len(r.learner) > 0 {
				t.Errorf("%s: learners remain: %v", what, r.learner)
			}
		})
	}
}
