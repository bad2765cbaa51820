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
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/node"
	"holdfast/object"
)

// rebuildHooks calls before and after around each rebuild, passing the number of the call.
type rebuildHooks struct {
	Shards
	mu            sync.Mutex
	n             int
	before, after func(n int, ref fanout.Ref)
}

func (h *rebuildHooks) Rebuild(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error {
	return h.around(ref, func() error { return h.Shards.Rebuild(ctx, ref, missing, to) })
}

func (h *rebuildHooks) RebuildAndCheck(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error {
	return h.around(ref, func() error { return h.Shards.RebuildAndCheck(ctx, ref, missing, to) })
}

func (h *rebuildHooks) around(ref fanout.Ref, rebuild func() error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.n++
	if h.before != nil {
		h.before(h.n, ref)
	}
	err := rebuild()
	if h.after != nil {
		h.after(h.n, ref)
	}
	return err
}

// putBoundarySizes writes objects of 0 to 4 blocks, plus or minus one byte. Padding is a common
// source of rebuild bugs.
func (e *testEnv) putBoundarySizes() {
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
			e.put(fmt.Sprintf("edge/%07d", size), body)
		}
	}
}

// repairUntilIdle runs the worker until it is idle, advancing the clock past any backoff.
func (e *testEnv) repairUntilIdle() {
	e.t.Helper()
	for range 20 {
		e.scan()
		e.repair.runIteration(e.t.Context())
		if e.repair.Stats().Queued == 0 && e.repair.Idle() {
			return
		}
		e.clock.advance(maxBackoff)
	}
	e.t.Fatalf("not repaired after 20 iterations: %+v", e.repair.Stats())
}

// readWithout reads all objects with drives a and b offline, so that every remaining shard is
// needed.
func (e *testEnv) readWithout(a, b int) {
	e.t.Helper()
	for _, i := range []int{a, b} {
		e.drives[i].SetOffline(true)
		defer e.drives[i].SetOffline(false)
	}
	e.readAll()
}

// countShardWrites returns the number of shard writes started on all drives.
func (e *testEnv) countShardWrites() (n int) {
	for _, d := range e.drives {
		n += d.Calls(nodetest.Create)
	}
	return n
}

// A second fault occurs while the shards of an emptied drive are being rebuilt. All shards must end
// up intact, and a further repair must write nothing.
func TestSecondFaultDuringRepairIsRepaired(t *testing.T) {
	slowtest.Integration(t)
	broken := errors.New("input/output error")
	// Unfinished repairs must stay queued. Damage to data that was already checked is found only by
	// another scrub.
	unfinished := map[string]bool{"the new drive does not commit": true, "the new drive is out": true}
	for name, strike := range map[string]func(w *testEnv) (mend func()){
		"another drive loses its shards": func(w *testEnv) func() {
			for _, s := range w.shards(w.drives[3]) {
				w.drives[3].Drop(s)
			}
			return func() {}
		},
		"bits flip on another drive": func(w *testEnv) func() {
			for _, s := range w.shards(w.drives[3]) {
				w.drives[3].FlipBit(s, 0, 0)
			}
			return func() {}
		},
		"another drive cannot be read": func(w *testEnv) func() {
			w.drives[3].Fail(nodetest.Read, broken, 3)
			return func() { w.drives[3].Fail(nodetest.Read, nil, 0) }
		},
		"the new drive does not commit": func(w *testEnv) func() {
			w.drives[0].Fail(nodetest.Commit, broken, 1)
			return func() { w.drives[0].Fail(nodetest.Commit, nil, 0) }
		},
		"the new drive is out": func(w *testEnv) func() {
			w.drives[0].SetOffline(true)
			return func() { w.drives[0].SetOffline(false) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTestEnv(t, 6)
			w.putBoundarySizes()
			for _, s := range w.shards(w.drives[0]) {
				w.drives[0].Drop(s)
			}
			var mend func()
			w.repair.cfg.batchLen = 1 // so that some data is checked only after the second fault
			w.repair.cfg.Shards = &rebuildHooks{Shards: w.repair.cfg.Shards, before: func(n int, _ fanout.Ref) {
				if n == 4 {
					mend = strike(w)
				}
			}}
			w.repair.scrub(t.Context(), false)
			w.repair.runIteration(t.Context())
			if mend == nil {
				t.Fatal("there was no second fault")
			}
			mend()
			if !unfinished[name] {
				w.repair.scrub(t.Context(), false)
			}
			w.repairUntilIdle()
			w.checkShardsMatchRecords()
			w.readWithout(1, 2)
			w.readWithout(4, 5)
			before := w.countShardWrites()
			w.repair.scrub(t.Context(), false)
			w.repairUntilIdle()
			if n := w.countShardWrites() - before; n != 0 {
				t.Errorf("repair of intact data wrote %d shards", n)
			}
		})
	}
}

// Objects are deleted and reclaimed while their shards are being rebuilt, either in place or on
// another drive.
func TestRepairDoesNotResurrectDeletedData(t *testing.T) {
	for name, moved := range map[string]bool{"in place": false, "on another drive": true} {
		t.Run(name, func(t *testing.T) {
			w := newTestEnv(t, 7)
			for _, s := range w.shards(w.drives[0]) {
				w.drives[0].Drop(s)
			}
			if moved {
				w.loseDrive(w.drives[0])
				w.scan()
			}
			deleted := false
			w.repair.cfg.Shards = &rebuildHooks{Shards: w.repair.cfg.Shards, after: func(int, fanout.Ref) {
				if deleted {
					return
				}
				deleted = true
				for key := range w.bodies {
					_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
					must(t, err)
				}
				w.clock.advance(2 * time.Minute)
				for g := uint32(1); g <= w.meta.Groups(); g++ {
					_, err := w.repair.reaper.reapGroup(t.Context(), g)
					must(t, err)
				}
			}}
			if !moved {
				w.repair.scrub(t.Context(), false)
			}
			w.repair.runIteration(t.Context())
			if !deleted {
				t.Fatal("nothing was rebuilt")
			}
			if moved { // the new shards must be deleted without waiting for the sweep
				w.checkShardsMatchRecords()
			}
			w.repair.scrub(t.Context(), false)
			w.repairUntilIdle()
			w.repair.sweep(t.Context(), w.repair.sweep(t.Context(), nil))
			w.checkShardsMatchRecords()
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
