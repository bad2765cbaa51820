package repair

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/object"
)

// A group that is recovered from a standby still references the objects that were deleted within
// the standby's lag.
func TestGarbageIsKeptWhileStandbysLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.put("large", make([]byte, 10_000))
		for key := range w.bodies {
			_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
			must(t, err)
		}
		w.clock.advance(time.Hour)
		for _, lag := range []time.Duration{time.Hour, time.Second} {
			w.repair.cfg.StandbyLag = func(uint32) time.Duration { return lag }
			for _, g := range w.repair.ledGroups() {
				_, err := w.repair.reaper.reapGroup(t.Context(), g)
				must(t, err)
			}
			if n := len(w.shards(w.drives[0])); (n > 0) != (lag == time.Hour) {
				t.Errorf("with a lag of %s, %d shards are left", lag, n)
			}
		}
	})
}
