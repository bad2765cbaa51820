package replica_test

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
)

// When the leader's drive is removed, the first-ranked follower campaigns on the next tick. That
// tick can fall in the same loop iteration, while r.lead is still set. The campaign must not be
// skipped, because the next follower may lack the latest entry and cannot win.
func TestCampaignRunsWhenTickCoincidesWithLeaderLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := fastDrives(3)
		cfg := testConfig(t, 8, drives...)
		cfg.Bootstrap = newBootstrap(3, drives)
		cfg.HeartbeatTicks, cfg.ElectionTicks = 50, 100 // an election timeout takes at least ten seconds
		h := mustOpen(t, cfg)
		time.Sleep(2050 * time.Millisecond)
		led := 0
		for _, d := range h.Leaders() {
			if d == drives[0].ID {
				led++
			}
		}
		for g := range h.Groups() + 1 { // one follower gets the entry now, and the other with the next heartbeat
			mustPut(t, h, g, "k", "v")
		}
		start := time.Now()
		if err := h.RemoveDriveOnTick(drives[0].ID); err != nil {
			t.Fatal(err)
		}
		for without := 1; without > 0; time.Sleep(10 * time.Millisecond) {
			without = 0
			for _, d := range h.Leaders() {
				if d == (id.Drive{}) {
					without++
				}
			}
		}
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("the drive led %d groups, and the last one elected a new leader only after %s", led, took)
		}
		mustClose(t, h)
	})
}
