package replica_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A loop can block forever on a disk read. Calls on the host must still return.
func TestADriveThatHangsKeepsNobodyWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := quickDrives(3)
		cfg := testConfig(t, 1, drives...)
		cfg.Beginning = beginning(3, drives)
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
		mustLead(t, h, drives[0].ID)
		hangs.Store(true)
		time.Sleep(10 * time.Second)
		for what, ask := range map[string]func(){
			"Status":           func() { h.Status(context.Background()) },
			"IsolatedReplicas": func() { h.Lonely(context.Background()) },
			"CheckRemovable":   func() { _ = h.Spare(context.Background(), 1, drives[1].ID) },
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
