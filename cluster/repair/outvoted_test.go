package repair

import (
	"io"
	"testing"
	"time"

	"holdfast/node/nodetest"
	"holdfast/proto/metapb"
)

// setupUnverifiableRebuild silently corrupts one of six shards, drops a second and takes a third
// offline, so that a rebuild cannot be verified.
func refillBlind(t *testing.T) (w *world, away *nodetest.Drive) {
	w = newWorld(t, 6)
	w.readObjects()
	w.forge(1)
	for _, s := range w.shards(w.drives[0]) {
		w.drives[0].Drop(s)
	}
	away = w.drives[5]
	away.SetOut(true)
	w.layout.set(away.Status().ID, dead)
	w.repair.scrub(t.Context(), false) // finds the missing shards
	w.repair.look(t.Context())
	return w, away
}

// Four intact shards of 4+2 are enough to recover every object, using its MD5 to identify them.
// None of the four may be overwritten.
func TestAnUnverifiedShardOutvotesNoRightOne(t *testing.T) {
	for _, deep := range []bool{false, true} {
		w, away := refillBlind(t)
		away.SetOut(false)
		w.layout.set(away.Status().ID, alive)
		w.repair.scrub(t.Context(), deep)
		w.repair.look(t.Context())
		w.repair.scrub(t.Context(), true)
		w.clock.pass(maxDelay)
		w.repair.look(t.Context())
		w.census()
		if st := w.repair.Stats(); st.Objects.Damaged > 0 {
			t.Errorf("deep %v: lost %d objects that had four intact shards before the scrub", deep, st.Objects.Damaged)
		}
		w.readAll()
	}
}

// After RepairAfter, shards are rebuilt even without verification. The offline drive may never
// return, and there is no spare to replace it.
func TestRedundancyIsRestoredAfterRepairAfter(t *testing.T) {
	w, _ := refillBlind(t)
	w.pass(w.repair, w.repair.cfg.RepairAfter/2)
	w.repair.look(t.Context())
	if n := w.repair.Stats().Rebuilt; n != 0 {
		t.Errorf("%d shards were rebuilt without waiting for the offline drive", n)
	}
	w.pass(w.repair, w.repair.cfg.RepairAfter)
	w.repair.look(t.Context())
	if n := w.repair.Stats().Rebuilt; n != sharded {
		t.Errorf("%d shards were rebuilt, want %d", n, sharded)
	}
}

// Two of six drives are marked as lost but are still readable. Without them only four shards
// remain, one of which is corrupt.
func TestLostDrivesThatAnswerAreCompared(t *testing.T) {
	w := newWorld(t, 6)
	w.readObjects()
	w.addDrive()
	w.addDrive()
	w.forge(1)
	for _, d := range w.drives[4:6] {
		w.layout.set(d.Status().ID, gone)
		w.putDrive(d.Status().ID, metapb.Drive_GONE)
	}
	for round := 0; round < 10 && !w.repair.Idle(); round++ {
		w.repair.look(t.Context())
		w.clock.pass(maxDelay)
		w.repair.scrub(t.Context(), true)
		w.clock.pass(maxDelay)
	}
	if st := w.repair.Stats(); st.Objects.Damaged > 0 || !w.repair.Idle() {
		t.Errorf("stats = %+v: one corrupt shard of six caused object loss", st)
	}
	w.readAll()
}

// Five shards agree on corrupt data, because one was rebuilt from a corrupt source while the sixth
// was offline.
func TestMD5RefutesAMajority(t *testing.T) {
	w, away := refillBlind(t)
	w.pass(w.repair, 2*w.repair.cfg.RepairAfter)
	w.repair.look(t.Context())
	away.SetOut(false)
	w.layout.set(away.Status().ID, alive)
	for g := range w.meta.Groups() {
		x, err := w.engine.Examine(t.Context(), g+1, io.Discard, func(float64) {})
		if err != nil || x.Damaged > 0 {
			t.Errorf("%+v, %v: want no damage with four intact shards of six", x, err)
		}
	}
	w.readAll()
}

// A drive is offline for so long that shards are rebuilt without it, from a corrupt source. It then
// returns with the fourth intact shard.
func TestALateDriveIsNotOutvoted(t *testing.T) {
	w, away := refillBlind(t)
	w.pass(w.repair, 2*w.repair.cfg.RepairAfter)
	w.repair.look(t.Context())
	away.SetOut(false)
	w.layout.set(away.Status().ID, alive)
	for range 3 {
		w.repair.scrub(t.Context(), false)
		w.repair.look(t.Context())
		w.clock.pass(maxDelay)
	}
	for range 3 {
		w.repair.scrub(t.Context(), true)
		w.repair.look(t.Context())
		w.clock.pass(maxDelay)
	}
	if st := w.repair.Stats(); st.Objects.Damaged > 0 || st.Undecided > 0 {
		t.Errorf("stats = %+v: lost objects that had four intact shards of six", st)
	}
	w.readAll()
	w.census()
}

// The downtime of a flapping drive is reset each time it reappears, so the wait needs a separate
// limit.
func TestADriveThatComesAndGoesDoesNotHoldRepairsUp(t *testing.T) {
	w, away := refillBlind(t)
	for range 8 {
		w.pass(w.repair, w.repair.cfg.RepairAfter/4)
		w.layout.set(away.Status().ID, alive)
		w.pass(w.repair, time.Second)
		w.layout.set(away.Status().ID, dead)
		w.repair.look(t.Context())
	}
	if n := w.repair.Stats().Rebuilt; n != sharded {
		t.Errorf("%d shards were rebuilt, want %d", n, sharded)
	}
}
