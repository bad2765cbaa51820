package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/slowtest"
	"holdfast/node"
	"holdfast/node/nodetest"
	"holdfast/object"
)

// rebuildHooks calls before and after around each rebuild, passing the number of the call.
type interrupted struct {
	Shards
	mu            sync.Mutex
	n             int
	before, after func(n int, ref fanout.Ref)
}

func (s *interrupted) Rebuild(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.n++
	if s.before != nil {
		s.before(s.n, ref)
	}
	err := s.Shards.Rebuild(ctx, ref, missing, to)
	if s.after != nil {
		s.after(s.n, ref)
	}
	return err
}

// putBoundarySizes writes objects of 0 to 4 blocks, plus or minus one byte. Padding is a common
// source of rebuild bugs.
func (w *world) putEdges() {
	block := erasure.LongBlockLen(4)
	for n := range 5 {
		for _, size := range []int{n*block - 1, n * block, n*block + 1} {
			if size < 0 {
				continue
			}
			body := make([]byte, size)
			for i := range body {
				body[i] = byte(i*7 + i>>8*13 + n)
			}
			w.put(fmt.Sprintf("edge/%07d", size), body)
		}
	}
}

// repairUntilIdle runs the worker until it is idle, advancing the clock past any backoff.
func (w *world) heal() {
	w.t.Helper()
	for range 20 {
		w.repair.look(w.t.Context())
		if w.repair.Stats().Queued == 0 && w.repair.Idle() {
			return
		}
		w.clock.pass(maxDelay)
	}
	w.t.Fatalf("not repaired after 20 iterations: %+v", w.repair.Stats())
}

// readWithout reads all objects with drives a and b offline, so that every remaining shard is
// needed.
func (w *world) readWithout(a, b int) {
	w.t.Helper()
	for _, i := range []int{a, b} {
		w.drives[i].SetOut(true)
		defer w.drives[i].SetOut(false)
	}
	w.readAll()
}

// countShardWrites returns the number of shard writes started on all drives.
func (w *world) written() (n int) {
	for _, d := range w.drives {
		n += d.Calls(nodetest.Create)
	}
	return n
}

// A second fault occurs while the shards of an emptied drive are being rebuilt. All shards must end
// up intact, and a further repair must write nothing.
func TestASecondFaultDuringAHealIsHealedToo(t *testing.T) {
	slowtest.Integration(t)
	broken := errors.New("input/output error")
	// Unfinished repairs must stay queued. Damage to data that was already checked is found only by
	// another scrub.
	unfinished := map[string]bool{"the new drive does not commit": true, "the new drive is out": true}
	for name, strike := range map[string]func(w *world) (mend func()){
		"another drive loses its shards": func(w *world) func() {
			for _, s := range w.shards(w.drives[3]) {
				w.drives[3].Drop(s)
			}
			return func() {}
		},
		"bits flip on another drive": func(w *world) func() {
			for _, s := range w.shards(w.drives[3]) {
				w.drives[3].Flip(s, 0, 0)
			}
			return func() {}
		},
		"another drive cannot be read": func(w *world) func() {
			w.drives[3].Fail(nodetest.Read, broken, 3)
			return func() { w.drives[3].Fail(nodetest.Read, nil, 0) }
		},
		"the new drive does not commit": func(w *world) func() {
			w.drives[0].Fail(nodetest.Commit, broken, 1)
			return func() { w.drives[0].Fail(nodetest.Commit, nil, 0) }
		},
		"the new drive is out": func(w *world) func() {
			w.drives[0].SetOut(true)
			return func() { w.drives[0].SetOut(false) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 6)
			w.putEdges()
			for _, s := range w.shards(w.drives[0]) {
				w.drives[0].Drop(s)
			}
			var mend func()
			w.repair.cfg.parallel = 2
			w.repair.cfg.Shards = &interrupted{Shards: w.repair.cfg.Shards, before: func(n int, _ fanout.Ref) {
				if n == 4 {
					mend = strike(w)
				}
			}}
			w.repair.scrub(t.Context(), false)
			w.repair.look(t.Context())
			if mend == nil {
				t.Fatal("there was no second fault")
			}
			mend()
			if !unfinished[name] {
				w.repair.scrub(t.Context(), false)
			}
			w.heal()
			w.census()
			w.readWithout(1, 2)
			w.readWithout(4, 5)
			before := w.written()
			w.repair.scrub(t.Context(), false)
			w.heal()
			if n := w.written() - before; n != 0 {
				t.Errorf("repair of intact data wrote %d shards", n)
			}
		})
	}
}

// Objects are deleted and reclaimed while their shards are being rebuilt, either in place or on
// another drive.
func TestAHealBringsNothingBackThatIsDeleted(t *testing.T) {
	for name, moved := range map[string]bool{"in place": false, "on another drive": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 7)
			w.repair.cfg.parallel = 1
			for _, s := range w.shards(w.drives[0]) {
				w.drives[0].Drop(s)
			}
			if moved {
				w.lose(w.drives[0])
			}
			deleted := false
			w.repair.cfg.Shards = &interrupted{Shards: w.repair.cfg.Shards, after: func(int, fanout.Ref) {
				if deleted {
					return
				}
				deleted = true
				for key := range w.bodies {
					_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
					must(t, err)
				}
				w.clock.pass(2 * time.Minute)
				for g := uint32(1); g <= w.meta.Groups(); g++ {
					_, err := w.repair.reap(t.Context(), g)
					must(t, err)
				}
			}}
			if !moved {
				w.repair.scrub(t.Context(), false)
			}
			w.repair.look(t.Context())
			if !deleted {
				t.Fatal("nothing was rebuilt")
			}
			if moved { // the new shards must be deleted without waiting for the sweep
				w.census()
			}
			w.repair.scrub(t.Context(), false)
			w.heal()
			w.repair.sweep(t.Context(), w.repair.sweep(t.Context(), nil))
			w.census()
			for _, d := range w.routes.All() {
				if left, err := d.List(t.Context(), node.Shard{}, 10); err != nil || len(left) > 0 {
					t.Errorf("%d shards are left, %v", len(left), err)
				}
			}
			page, err := w.engine.List(t.Context(), object.ListRequest{Bucket: "b", Limit: 10})
			if err != nil || len(page.Entries) > 0 {
				t.Errorf("listed: %+v, %v", page, err)
			}
			body := bytes.Repeat([]byte{1}, 20_000)
			w.put("a", body) // the key must be reusable
			w.bodies = map[string][]byte{"a": body}
			w.readAll()
		})
	}
}
