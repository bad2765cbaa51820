package rebalance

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
func TestTheNextLeaderGoesOnWithAMove(t *testing.T) {
	for what, change := range map[string]func(w *world){
		"a node joins":       func(w *world) { w.addNode(1) },
		"a drive is drained": func(w *world) { w.layout.set(w.names()[0], drained) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
			r := newReplicas(t, 17, 3, w.names())
			var second atomic.Bool
			for i := range 2 {
				cfg := w.config()
				cfg.Metadata, cfg.Groups, cfg.Members = manyGroups{versioned{w.meta, w.layout}}, at{r, func(uint32) bool { return second.Load() == (i == 1) }}, r.all
				_, stop := w.start(cfg)
				defer stop()
			}
			time.Sleep(time.Hour)
			was := r.count()
			change(w)
			w.until(what+": a move has begun", func() bool { return r.count() > was })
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

func drained(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING }

// stuckMoveGroups blocks moves in group 0 until they are canceled.
type stuck struct{ at }

func (s stuck) MoveReplica(ctx context.Context, g uint32, from, to id.Drive) error {
	if g != 0 {
		return s.at.MoveReplica(ctx, g, from, to)
	}
	<-ctx.Done()
	return ctx.Err()
}

// A move to an offline drive is canceled soon, so that other groups can proceed.
func TestAMoveToADriveThatIsGoneHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
		r := newReplicas(t, 17, 3, w.names())
		cfg := w.config()
		cfg.Metadata, cfg.Groups, cfg.Members = manyGroups{versioned{w.meta, w.layout}}, stuck{at{r, func(uint32) bool { return true }}}, r.all
		_, stop := w.start(cfg)
		defer stop()
		w.layout.set(w.names()[0], drained) // this drive has a replica of group 0
		time.Sleep(20 * time.Second)
		if r.count() > 0 {
			t.Fatal("a replica moved although group 0 comes first and is stuck")
		}
		for _, d := range w.names()[3:] { // one of these is the target
			w.layout.set(d, func(d *cluster.DriveView) { d.Alive = false })
		}
		time.Sleep(30 * time.Second)
		if r.count() == 0 {
			t.Error("the other groups still wait for a move to a drive that is gone")
		}
	})
}

func TestNewDrivesAreNotWaitedForAsLongAsOthersThatChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
		w.fill(30, 20_000)
		r := newReplicas(t, 17, 3, w.names())
		cfg := w.config()
		cfg.Metadata, cfg.Groups, cfg.Members = twoKinds{w.meta, manyGroups{versioned{w.meta, w.layout}}}, at{r, func(uint32) bool { return true }}, r.all
		b, stop := w.start(cfg)
		defer stop()
		was := 0
		begun := func() bool { return r.count() > was && b.Progress().MovedShards+b.Progress().LeftShards > 0 }
		time.Sleep(time.Hour)
		was = r.count()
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
		w.until("level", func() bool { p := b.Progress(); return p.Surveyed && p.LeftShards == 0 && p.LeftReplicas == 0 })
		moved := r.count()
		time.Sleep(time.Minute)
		w.layout.set(w.names()[1], func(d *cluster.DriveView) { d.Alive = false })
		time.Sleep(2 * time.Second)
		w.layout.set(w.names()[1], func(d *cluster.DriveView) { d.State, d.Alive = metapb.Drive_DRAINING, true })
		time.Sleep(2 * time.Second)
		w.addNode(1) // must not shorten the delay
		if time.Sleep(6 * time.Second); r.count() != moved {
			t.Error("moves started too soon after an existing drive changed")
		}
	})
}

// paddedGroups has a few groups with data, followed by empty ones.
type twoKinds struct {
	data interface {
		Groups() uint32
		Apply(context.Context, uint32, *metapb.Command) (*metapb.Result, error)
		Ask(context.Context, uint32, *metapb.Query) (*metapb.Answer, error)
	}
	manyGroups
}

func (m twoKinds) Ask(ctx context.Context, g uint32, q *metapb.Query) (*metapb.Answer, error) {
	if g > m.data.Groups() {
		return &metapb.Answer{}, nil
	}
	return m.data.Ask(ctx, g, q)
}

// Progress must not report completion until the replicas have been surveyed too.
func TestWhatIsLeftIsNotKnownUntilReplicasWereLookedAt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, erasure.Scheme{K: 2, M: 2}, 5, 1)
		r := newReplicas(t, 17, 3, w.names())
		nodes, stop := w.leaders(r, 3)
		defer stop()
		known := func() (left int64, ok bool) {
			ok = true
			for _, b := range nodes {
				p := b.Progress()
				left, ok = left+p.LeftReplicas, ok && p.Surveyed
			}
			return left, ok
		}
		time.Sleep(time.Hour)
		if left, ok := known(); left != 0 || !ok {
			t.Fatalf("in a balanced cluster: %d left, surveyed %t", left, ok)
		}
		was := r.count()
		w.addNode(1)
		for range 600 {
			synctest.Wait()
			if left, ok := known(); ok && left == 0 {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		moved := r.count()
		if time.Sleep(time.Hour); moved == was || r.count() != moved {
			t.Errorf("%d moves when completion was reported, %d in the end", moved-was, r.count()-was)
		}
	})
}
