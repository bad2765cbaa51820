package replica_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A follower keeps at most one pending check per drive if its leader does not respond.
func TestUnansweredRemovalChecksDoNotAccumulate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.putKeys(1, 5)
		time.Sleep(2 * time.Second) // wait until all followers know the leader
		follower := (s.waitForLeader(1) + 1) % 3
		h, drive := s.host(follower), s.drives[follower].ID
		s.setLatency(func(int, int) time.Duration { return 300 * time.Millisecond })
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			if err := h.CheckRemovable(ctx, 1, drive); err == nil || ctx.Err() == nil {
				t.Fatalf("the check did not time out: %v", err)
			}
			cancel()
		}
		if n := h.PendingRemovalChecks(1, drive); n > 1 {
			t.Errorf("%d checks are still pending", n)
		}
	})
}
