package repair

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/object"
)

// uploadRace is a multipart upload that several requests try to complete or abort concurrently.
type uploadRace struct {
	w      *testEnv
	key    string
	upload string
	bodies [2][]byte // two parts; each completion uses one
	parts  [2]object.CompletePart
	errs   [2]error // results of the two completions
}

func (e *testEnv) newUploadRace(key string, r *rand.Rand) *uploadRace {
	e.t.Helper()
	c := &uploadRace{w: e, key: key}
	up, err := e.engine.CreateUpload(e.t.Context(), object.CreateUploadRequest{Bucket: "b", Key: key})
	must(e.t, err)
	c.upload = up.UploadID
	for i := range c.bodies {
		c.bodies[i] = bytes.Repeat([]byte{byte(r.Uint32()), byte(r.Uint32()), byte(i)}, 5000+r.IntN(3000))
		p, err := c.putPart(i+1, c.bodies[i])
		must(e.t, err)
		c.parts[i] = object.CompletePart{Number: i + 1, ETag: p.ETag}
	}
	return c
}

func (u *uploadRace) putPart(number int, body []byte) (object.PartInfo, error) {
	return u.w.engine.PutPart(u.w.t.Context(), object.PartRequest{Bucket: "b", Key: u.key, UploadID: u.upload, Number: number, Body: bytes.NewReader(body), Size: int64(len(body))})
}

// run starts all operations concurrently in random order, and records the acknowledged object in
// the test environment.
func (u *uploadRace) run(r *rand.Rand, others ...func()) {
	t := u.w.t
	t.Helper()
	all := append([]func(){
		// fails if a completion wins the race
		func() { _ = u.w.engine.AbortUpload(t.Context(), "b", u.key, u.upload) },
		func() {
			if _, err := u.putPart(1, bytes.Repeat([]byte{9}, 12_000)); err != nil && !kind.Is(err, kind.NoSuchUpload) {
				t.Errorf("second upload of a part: %v", err)
			}
		},
	}, others...)
	for i := range u.parts {
		all = append(all, func() {
			_, u.errs[i] = u.w.engine.CompleteUpload(t.Context(), object.CompleteRequest{Bucket: "b", Key: u.key, UploadID: u.upload, Parts: u.parts[i : i+1]})
		})
	}
	var wg sync.WaitGroup
	for _, i := range r.Perm(len(all)) {
		wg.Go(all[i])
		for range r.IntN(50) {
			runtime.Gosched()
		}
	}
	wg.Wait()
	if u.errs[0] == nil && u.errs[1] == nil {
		t.Fatal("two completions with different parts both succeeded")
	}
	if i := slices.Index(u.errs[:], nil); i >= 0 {
		u.w.bodies[u.key] = u.bodies[i]
	}
}

// Completions, an abort and a repeated part upload race with the reaper, the sweep and the repair
// worker. Acknowledged objects must stay readable, and no unreferenced shards may remain at the
// end.
func TestCleanupDoesNotDeleteLiveParts(t *testing.T) {
	slowtest.Integration(t)
	rounds := 300
	if testing.Short() {
		rounds = 60
	}
	w := newTestEnv(t, 6)
	r := rand.New(rand.NewPCG(16, uint64(rounds)))
	var suspects map[suspectedOrphan]struct{}
	won := 0
	for n := range rounds {
		c := w.newUploadRace(fmt.Sprint("m", n%40), r)
		c.run(r,
			func() { // Suspects are rechecked in the next round, after this round's writes have finished.
				suspects = w.repair.sweep(t.Context(), suspects)
			},
			func() {
				for g := uint32(1); g <= w.meta.Groups(); g++ {
					_, err := w.repair.reaper.reapGroup(t.Context(), g)
					must(t, err)
				}
				w.repair.runIteration(t.Context())
			})
		if c.errs[0] == nil || c.errs[1] == nil {
			won++
		}
		if n%10 == 9 {
			w.readAll()
		}
		w.clock.advance(31 * time.Second) // no reads are in progress
	}
	if won == 0 || won == rounds {
		t.Errorf("%d of %d uploads were completed, want some completed and some aborted", won, rounds)
	}
	w.reapAndSweep()
	w.checkShardsMatchRecords()
	w.readAll()
	for key := range w.bodies {
		_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
		must(t, err)
	}
	w.reapAndSweep()
	for _, d := range w.drives { // An unused part with a leaked reference would remain here.
		if n := len(w.shards(d)); n != 0 {
			t.Fatalf("%d shards are left when all objects are deleted", n)
		}
	}
}

// reapAndSweep advances the clock past the grace period, and deletes all garbage and orphans.
func (e *testEnv) reapAndSweep() {
	e.t.Helper()
	e.clock.advance(2 * time.Minute)
	for g := uint32(1); g <= e.meta.Groups(); g++ {
		_, err := e.repair.reaper.reapGroup(e.t.Context(), g)
		must(e.t, err)
	}
	e.repair.sweep(e.t.Context(), e.repair.sweep(e.t.Context(), nil))
}
