package repair

import (
	"testing"
	"time"

	"holdfast/object"
)

// All repair and cleanup tasks run while the drives come online one by one. A drive that has not
// appeared yet must not be treated as lost.
func TestSlowDriveStartupTriggersNoRepair(t *testing.T) {
	w := newTestEnv(t, 7) // one spare drive, so that a needless rebuild would have a target
	l := w.layout
	for _, d := range w.drives { // simulate a repair interrupted by a power failure
		for _, s := range w.shards(d) {
			must(t, w.repair.coordinator().QueueRepair(t.Context(), s.Data.Group(), [][]byte{s.Data[:]}))
		}
	}
	for _, d := range w.drives {
		w.routes.Remove(d.Status().ID)
		l.updateDrive(d.Status().ID, setOffline)
	}
	var suspects map[suspectedOrphan]struct{}
	clean := func() {
		w.repair.scrub(t.Context(), false)
		w.repair.runIteration(t.Context())
		suspects = w.repair.sweep(t.Context(), suspects)
		for g := uint32(1); g <= w.meta.Groups(); g++ {
			_, _ = w.repair.reaper.reapGroup(t.Context(), g) // errors are expected while drives are offline
		}
		w.advanceMonitor(w.repair, time.Minute)
	}
	clean()
	for _, d := range w.drives {
		w.routes.Add(d)
		l.updateDrive(d.Status().ID, setOnline)
		clean()
	}
	clean()
	w.checkShardsMatchRecords()
	w.readAll()
	if st := w.repair.Stats(); st.Rebuilt+st.Orphans+st.Reclaimed != 0 {
		t.Errorf("stats = %+v, want nothing rebuilt or deleted", st)
	}
}

// Objects deleted while a drive is offline must not reappear, and their shards must eventually be
// deleted from it.
func TestDeletedShardsAreSweptFromReturningDrive(t *testing.T) {
	w := newTestEnv(t, 6)
	away := w.drives[2]
	w.routes.Remove(away.Status().ID)
	for _, key := range []string{"a", "b"} {
		_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
		must(t, err)
		delete(w.bodies, key)
	}
	w.clock.advance(time.Hour)
	for g := uint32(1); g <= w.meta.Groups(); g++ {
		_, err := w.repair.reaper.reapGroup(t.Context(), g)
		must(t, err)
	}
	w.routes.Add(away)
	if n := len(w.shards(away)); n != shardedObjects {
		t.Fatalf("returning drive has %d shards, want %d", n, shardedObjects)
	}
	w.repair.scrub(t.Context(), false)
	w.repair.runIteration(t.Context())
	w.repair.sweep(t.Context(), w.repair.sweep(t.Context(), nil))
	w.checkShardsMatchRecords()
	w.readAll()
	page, err := w.engine.List(t.Context(), object.ListRequest{Bucket: "b", Limit: 10})
	if err != nil || len(page.Entries) != len(w.bodies) {
		t.Errorf("listed: %+v, %v", page, err)
	}
}
