package repair

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/meta"
	"holdfast/node"
)

// Data with a shard on a hung drive is rebuilt once the drive has hung for RepairAfter. Nothing
// waits for a drive that is known to be hung.
func TestRebuildProceedsWhileAnotherDriveHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		release := []func(){w.drives[0].Hang(nodetest.Verify), w.drives[0].Hang(nodetest.Read)}
		for _, s := range w.shards(w.drives[1]) {
			w.drives[1].Drop(s)
			w.repair.ReportDamage(s, w.drives[1].Status().ID, nil)
		}
		began := time.Now()
		w.repair.runIteration(t.Context())
		if st := w.repair.Stats(); st.Rebuilt != 0 {
			t.Errorf("%d shards were rebuilt from four sources without waiting for the fifth", st.Rebuilt)
		}
		w.clock.advance(w.repair.cfg.RepairAfter)
		w.repair.runIteration(t.Context())
		if st := w.repair.Stats(); st.Rebuilt != shardedObjects || st.Queued != shardedObjects {
			t.Errorf("%d shards rebuilt, %d data IDs still queued; want %d of each", st.Rebuilt, st.Queued, shardedObjects)
		}
		if took := time.Since(began); took > 2*time.Minute {
			t.Errorf("the worker was blocked for %s", took)
		}
		for _, r := range release {
			r()
		}
		synctest.Wait()
		w.clock.advance(time.Hour)
		w.repair.runIteration(t.Context())
		if !w.repair.Idle() {
			t.Error("not idle after the drive recovered")
		}
		w.checkShardsMatchRecords()
		w.readAll()
	})
}

// Other shards of the same data are still rebuilt on the healthy drives.
func TestHungTargetDoesNotBlockOtherTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		for _, d := range w.drives[1:3] {
			for _, s := range w.shards(d) {
				d.Drop(s)
				w.repair.ReportDamage(s, d.Status().ID, nil)
			}
		}
		release := w.drives[1].Hang(nodetest.Write)
		began := time.Now()
		for range 3 {
			w.repair.runIteration(t.Context())
			w.clock.advance(time.Hour)
		}
		if took := time.Since(began); took > 10*time.Minute {
			t.Errorf("the worker was blocked for %s", took)
		}
		if n := len(w.shards(w.drives[2])); n != shardedObjects {
			t.Errorf("%d shards were rebuilt on the healthy drive, want %d", n, shardedObjects)
		}
		release()
		w.repair.hung.Wait()
		w.repair.runIteration(t.Context())
		w.checkShardsMatchRecords()
		w.readAll()
	})
}

// The sweep still deletes orphans, and the scrub still finds corruption, on the other drives.
func TestSweepAndScrubSkipHungDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		release := w.drives[0].Hang(nodetest.List)
		for _, s := range w.shards(w.drives[1]) {
			w.drives[1].FlipBit(s, 0, 0)
		}
		w.repair.scrub(t.Context(), false)
		if st := w.repair.Stats(); st.Damaged != shardedObjects {
			t.Errorf("%d shards found damaged, want %d", st.Damaged, shardedObjects)
		}
		for _, d := range w.drives {
			w.writeOrphan(d)
		}
		w.repair.sweep(t.Context(), w.repair.sweep(t.Context(), nil))
		if st := w.repair.Stats(); st.Orphans != 5 {
			t.Errorf("%d orphans deleted, want 5", st.Orphans)
		}
		release()
		w.repair.hung.Wait()
		w.repair.runIteration(t.Context())
		w.repair.sweep(t.Context(), w.repair.sweep(t.Context(), nil))
		w.checkShardsMatchRecords()
	})
}

// writeOrphan writes an unreferenced shard to d.
func (e *testEnv) writeOrphan(d *nodetest.Drive) {
	e.t.Helper()
	data, err := id.NewData(meta.SystemGroup+1, e.clock.now(), bytes.NewReader(make([]byte, id.Size)))
	must(e.t, err)
	wr, err := d.Create(e.t.Context(), node.Spec{Shard: node.Shard{Data: data, Index: 1}, K: 4, M: 2, BlockLen: 100, Length: 10})
	must(e.t, err)
	must(e.t, wr.WriteBlock(e.t.Context(), make([]byte, 10), node.Checksum(make([]byte, 10))))
	must(e.t, wr.Commit(e.t.Context()))
}
