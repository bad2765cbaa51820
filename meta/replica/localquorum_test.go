package replica_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/proto/metapb"
)

// A leader whose loop is hung cannot send ReadIndex requests. It still serves reads through the
// local quorum, but only until another leader is elected.
func TestLocalQuorumReadsSkipReadIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := fastDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(3, drives)
		var hangs atomic.Bool
		end := make(chan struct{})
		cfg.Drives[0].Failed = func() error {
			if hangs.Load() {
				<-end
			}
			return nil
		}
		h := mustOpen(t, cfg)
		mustPut(t, h, 1, "a", "old")
		mustTransferLeadership(t, h, drives[0].ID)
		mustPut(t, h, 1, "a", "new")
		near := h.LocalConfirmFunc(1)
		hangs.Store(true)
		time.Sleep(200 * time.Millisecond) // after one tick, the loop is hung
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		a, err := h.Query(ctx, 1, &metapb.Query{Key: "a"})
		if err != nil || parseRegister(a.GetMessage()).value != "new" || !near() {
			t.Errorf("read %v, %v; the leader is confirmed: %t", a, err, near())
		}
		time.Sleep(10 * time.Second)
		mustPut(t, h, 1, "a", "newest")
		if near() {
			t.Error("the old leader is still confirmed and would serve stale reads")
		}
		if got := mustGet(t, h, 1, "a"); got != "newest" {
			t.Errorf("read %q", got)
		}
		close(end)
		mustClose(t, h)
	})
}
