package replica_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A loop can block forever on a disk read. Calls on the host must still return.
func TestHungLoopDoesNotBlockCallers(t *testing.T) {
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
		mustPut(t, h, 1, "a", "v")
		mustTransferLeadership(t, h, drives[0].ID)
		hangs.Store(true)
		time.Sleep(10 * time.Second)
		for what, ask := range map[string]func(){
			"Status":           func() { h.Status(context.Background()) },
			"IsolatedReplicas": func() { h.IsolatedReplicas(context.Background()) },
			"CheckRemovable":   func() { _ = h.CheckRemovable(context.Background(), 1, drives[1].ID) },
			"MoveReplica": func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				defer cancel()
				_ = h.MoveReplica(ctx, 1, drives[1].ID, drives[1].ID)
			},
		} {
			began := time.Now()
			ask()
			if took := time.Since(began); took > time.Minute {
				t.Errorf("%s took %s", what, took)
			}
		}
		close(end)
		mustClose(t, h)
	})
}
