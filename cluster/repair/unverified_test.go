package repair

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/nodetest"
	"holdfast/proto/metapb"
)

// setupUnverifiableRebuild silently corrupts one of six shards, drops a second and takes a third
// offline, so that a rebuild cannot be verified.
func setupUnverifiableRebuild(t *testing.T) (w *testEnv, offline *nodetest.Drive) {
	w = newTestEnv(t, 6)
	w.enableDeepScrub()
	w.corruptSilently(1)
	for _, s := range w.shards(w.drives[0]) {
		w.drives[0].Drop(s)
	}
	offline = w.drives[5]
	offline.SetOffline(true)
	w.layout.updateDrive(offline.Status().ID, setOffline)
	w.repair.scrub(t.Context(), false) // finds the missing shards
	w.repair.runIteration(t.Context())
	return w, offline
}

// Four intact shards of 4+2 are enough to recover every object, using its MD5 to identify them.
// None of the four may be overwritten.
func TestUnverifiedShardDoesNotOutvoteIntactShard(t *testing.T) {
	for _, deep := range []bool{false, true} {
		w, away := setupUnverifiableRebuild(t)
		away.SetOffline(false)
		w.layout.updateDrive(away.Status().ID, setOnline)
		w.repair.scrub(t.Context(), deep)
		w.repair.runIteration(t.Context())
		w.repair.scrub(t.Context(), true)
		w.clock.advance(maxBackoff)
		w.repair.runIteration(t.Context())
		w.checkShardsMatchRecords()
		if st := w.repair.Stats(); st.Objects.Damaged > 0 {
			t.Errorf("deep %v: lost %d objects that had four intact shards before the scrub", deep, st.Objects.Damaged)
		}
		w.readAll()
	}
}

// After RepairAfter, shards are rebuilt even without verification. The offline drive may never
// return, and there is no spare to replace it.
func TestRedundancyIsRestoredAfterRepairAfter(t *testing.T) {
	w, _ := setupUnverifiableRebuild(t)
	w.advanceMonitor(w.repair, w.repair.cfg.RepairAfter/2)
	w.repair.runIteration(t.Context())
	if n := w.repair.Stats().Rebuilt; n != 0 {
		t.Errorf("%d shards were rebuilt without waiting for the offline drive", n)
	}
	w.advanceMonitor(w.repair, w.repair.cfg.RepairAfter)
	w.repair.runIteration(t.Context())
	if n := w.repair.Stats().Rebuilt; n != shardedObjects {
		t.Errorf("%d shards were rebuilt, want %d", n, shardedObjects)
	}
}

// Two of six drives are marked as lost but are still readable. Without them only four shards
// remain, one of which is corrupt.
func TestReadableLostDrivesAreUsedForVerification(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	w.addDrive()
	w.addDrive()
	w.corruptSilently(1)
	for _, d := range w.drives[4:6] {
		w.layout.updateDrive(d.Status().ID, setGone)
		w.putDrive(d.Status().ID, metapb.Drive_GONE)
	}
	w.scan()
	for round := 0; round < 10 && !w.repair.Idle(); round++ {
		w.repair.runIteration(t.Context())
		w.clock.advance(maxBackoff)
		w.repair.scrub(t.Context(), true)
		w.clock.advance(maxBackoff)
	}
	if st := w.repair.Stats(); st.Objects.Damaged > 0 || !w.repair.Idle() {
		t.Errorf("stats = %+v: one corrupt shard of six caused object loss", st)
	}
	for _, d := range w.drives[4:6] {
		if w.isReferenced(d.Status().ID) {
			t.Errorf("records still reference lost drive %s", d.Status().ID)
		}
	}
	for a := range w.drives { // Every shard is intact if any four of them decode.
		for b := range a {
			w.readWithout(a, b)
		}
	}
}

// Five shards agree on corrupt data, because one was rebuilt from a corrupt source while the sixth
// was offline. The fake clock keeps reads from skipping a corrupt shard whose drive seems slow.
func TestMD5OverridesShardMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, away := setupUnverifiableRebuild(t)
		w.advanceMonitor(w.repair, 2*w.repair.cfg.RepairAfter)
		w.repair.runIteration(t.Context())
		away.SetOffline(false)
		w.layout.updateDrive(away.Status().ID, setOnline)
		for g := range w.meta.Groups() {
			x, err := w.engine.VerifyObjects(t.Context(), g+1, io.Discard, func(float64) {})
			if err != nil || x.Damaged > 0 {
				t.Errorf("%+v, %v: want no damage with four intact shards of six", x, err)
			}
		}
		w.readAll()
	})
}

// A drive is offline for so long that shards are rebuilt without it, from a corrupt source. It then
// returns with the fourth intact shard.
func TestReturningDriveIsNotOutvoted(t *testing.T) {
	w, away := setupUnverifiableRebuild(t)
	w.advanceMonitor(w.repair, 2*w.repair.cfg.RepairAfter)
	w.repair.runIteration(t.Context())
	away.SetOffline(false)
	w.layout.updateDrive(away.Status().ID, setOnline)
	for range 3 {
		w.repair.scrub(t.Context(), false)
		w.repair.runIteration(t.Context())
		w.clock.advance(maxBackoff)
	}
	for range 3 {
		w.repair.scrub(t.Context(), true)
		w.repair.runIteration(t.Context())
		w.clock.advance(maxBackoff)
	}
	if st := w.repair.Stats(); st.Objects.Damaged > 0 || st.Undecided > 0 {
		t.Errorf("stats = %+v: lost objects that had four intact shards of six", st)
	}
	w.readAll()
	w.checkShardsMatchRecords()
}

// The downtime of a flapping drive is reset each time it reappears, so the wait needs a separate
// limit.
func TestFlappingDriveDoesNotBlockRepair(t *testing.T) {
	w, away := setupUnverifiableRebuild(t)
	for range 8 {
		w.advanceMonitor(w.repair, w.repair.cfg.RepairAfter/4)
		w.layout.updateDrive(away.Status().ID, setOnline)
		w.advanceMonitor(w.repair, time.Second)
		w.layout.updateDrive(away.Status().ID, setOffline)
		w.repair.runIteration(t.Context())
	}
	if n := w.repair.Stats().Rebuilt; n != shardedObjects {
		t.Errorf("%d shards were rebuilt, want %d", n, shardedObjects)
	}
}
