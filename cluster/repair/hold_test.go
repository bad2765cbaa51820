package repair

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/object"
)

func TestGarbageIsReapedAfterHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.put("large", make([]byte, 10_000))
		for key := range w.bodies {
			_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
			must(t, err)
		}
		w.clock.advance(time.Hour)
		for _, held := range []bool{true, false} {
			w.repair.cfg.IsHeld = func() bool { return held }
			for _, g := range w.repair.ledGroups() {
				_ = w.repair.reaper.newTask(g).Step(t.Context())
			}
			if n := len(w.shards(w.drives[0])); (n > 0) != held {
				t.Errorf("held = %v, but %d shards are left", held, n)
			}
		}
	})
}
