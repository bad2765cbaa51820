package repair

import (
	"testing"
	"time"

	"holdfast/object"
)

// All repair and cleanup tasks run while the drives come online one by one. A drive that has not
// appeared yet must not be treated as lost.
func TestDrivesThatComeUpSlowlyCostNothing(t *testing.T) {
	w := newWorld(t, 7) // one spare drive, so that a needless rebuild would have a target
	l := w.layout
	for _, d := range w.drives { // simulate a repair interrupted by a power failure
		for _, s := range w.shards(d) {
			must(t, w.repair.keeper().QueueRepair(t.Context(), s.Data.Group(), [][]byte{s.Data[:]}))
		}
	}
	for _, d := range w.drives {
		w.routes.Remove(d.Status().ID)
		l.set(d.Status().ID, dead)
	}
	var suspects map[suspect]struct{}
	clean := func() {
		w.repair.scrub(t.Context(), false)
		w.repair.look(t.Context())
		suspects = w.repair.sweep(t.Context(), suspects)
		for g := uint32(1); g <= w.meta.Groups(); g++ {
			_, _ = w.repair.reap(t.Context(), g) // errors are expected while drives are offline
		}
		w.pass(w.repair, time.Minute)
	}
	clean()
	for _, d := range w.drives {
		w.routes.Add(d)
		l.set(d.Status().ID, alive)
		clean()
	}
	clean()
	w.census()
	w.readAll()
	if st := w.repair.Stats(); st.Rebuilt+st.Orphans+st.Reclaimed != 0 {
		t.Errorf("stats = %+v, want nothing rebuilt or deleted", st)
	}
}

// Objects deleted while a drive is offline must not reappear, and their shards must eventually be
// deleted from it.
func TestWhatWasDeletedWhileADriveWasAwayGoesFromItToo(t *testing.T) {
	w := newWorld(t, 6)
	away := w.drives[2]
	w.routes.Remove(away.Status().ID)
	for _, key := range []string{"a", "b"} {
		_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
		must(t, err)
		delete(w.bodies, key)
	}
	w.clock.pass(time.Hour)
	for g := uint32(1); g <= w.meta.Groups(); g++ {
		_, err := w.repair.reap(t.Context(), g)
		must(t, err)
	}
	w.routes.Add(away)
	if n := len(w.shards(away)); n != sharded {
		t.Fatalf("returning drive has %d shards, want %d", n, sharded)
	}
	w.repair.scrub(t.Context(), false)
	w.repair.look(t.Context())
	w.repair.sweep(t.Context(), w.repair.sweep(t.Context(), nil))
	w.census()
	w.readAll()
	page, err := w.engine.List(t.Context(), object.ListRequest{Bucket: "b", Limit: 10})
	if err != nil || len(page.Entries) != len(w.bodies) {
		t.Errorf("listed: %+v, %v", page, err)
	}
}
