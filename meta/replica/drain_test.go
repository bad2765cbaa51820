package replica_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
)

// A draining drive must transfer its leaderships, so that the remaining drives can move its
// replicas.
func TestDrainingDriveLosesLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leaving atomic.Pointer[id.Drive]
		s := newCustomSim(t, 5, 5, 1, 5, 8, func(s *sim) {
			s.cfg.IsDraining = func(d id.Drive) bool { l := leaving.Load(); return l != nil && *l == d }
		})
		led := func(i int) (n int) {
			for g := range uint32(9) {
				if s.host(i).IsLeader(g) {
					n++
				}
			}
			return n
		}
		time.Sleep(90 * time.Second)
		busy := 0
		for i := range s.hosts {
			if led(i) > led(busy) {
				busy = i
			}
		}
		if led(busy) == 0 {
			t.Fatal("no host leads any group")
		}
		leaving.Store(&s.drives[busy].ID)
		time.Sleep(5 * time.Second)
		if n := led(busy); n != 0 {
			t.Errorf("the draining drive still leads %d groups", n)
		}
		time.Sleep(30 * time.Second)
		if n := led(busy); n != 0 {
			t.Errorf("the draining drive leads %d groups again", n)
		}
		leaving.Store(nil)
		time.Sleep(2 * time.Minute)
		if led(busy) == 0 {
			t.Error("the drive leads no groups after its drain was canceled")
		}
		s.healAndVerify()
	})
}
