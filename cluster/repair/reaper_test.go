package repair

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/nodetest"
	"holdfast/object"
)

// The orphan sweep later deletes the shards left on the faulty drive.
func TestGarbageIsReclaimedWhileADriveFailsOrHangs(t *testing.T) {
	for how, ail := range map[string]func(d *nodetest.Drive) (heal func()){
		"fails": func(d *nodetest.Drive) func() {
			d.Fail(nodetest.Delete, context.DeadlineExceeded, 0)
			return func() { d.Fail(nodetest.Delete, nil, 0) }
		},
		"hangs": func(d *nodetest.Drive) func() { return d.Hang(nodetest.Delete) },
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestEnv(t, 6)
				for i := range 20 {
					w.put(fmt.Sprint("more", i), make([]byte, 10_000))
				}
				for key := range w.bodies {
					_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
					must(t, err)
				}
				clear(w.bodies)
				w.clock.advance(2 * time.Minute)
				heal := ail(w.drives[0])
				began := time.Now()
				for _, g := range w.repair.ledGroups() {
					left, err := w.repair.reaper.reapGroup(t.Context(), g)
					if left != 0 || err != nil {
						t.Errorf("group %d: %d left, %v", g, left, err)
					}
				}
				if took := time.Since(began); took > time.Minute {
					t.Errorf("the reaper was blocked for %s", took)
				}
				for i, d := range w.drives {
					if n := len(w.shards(d)); (n > 0) != (i == 0) {
						t.Errorf("%d shards are left on drive %d", n, i)
					}
				}
				heal()
				synctest.Wait()
				w.repair.sweep(t.Context(), w.repair.sweep(t.Context(), nil))
				w.checkShardsMatchRecords()
			})
		})
	}
}
