package server_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/rpctest"
	"holdfast/node"
	"holdfast/node/client"
)

func TestCallsInFlightFailWhenNodeIsUnreachable(t *testing.T) {
	runSimulated(t, func(t testing.TB) {
		p := newPair(t, nil)
		proxy := rpctest.NewProxy(t, p.server.Address)
		r := newRemote(t, p.front, proxy.Address, id.Drive{7}, func(c *client.Config) { c.MaxReads = 1 })
		if err := writeShard(t.Context(), r, testSpec(1, 2)); err != nil {
			t.Fatal(err)
		}
		ops := driveOps()
		ops["read that waits for a slot"] = ops["read"]
		// This write fills the socket buffer, so that gRPC still holds a block when it is aborted.
		spec, block := testSpec(4, 100), content(0)
		w, err := r.Create(t.Context(), spec)
		if err == nil {
			err = w.WriteBlock(t.Context(), block, node.Checksum(block))
		}
		if err != nil {
			t.Fatal(err)
		}
		ops["long write"] = func(ctx context.Context, _ node.Drive) (err error) {
			for n := 1; n < spec.Blocks() && err == nil; n++ {
				err = w.WriteBlock(ctx, block, node.Checksum(block))
			}
			return err
		}

		proxy.SetPaused(true)
		const knownAfter = time.Second
		start := time.Now()
		time.AfterFunc(knownAfter, func() { r.SetReachable(false) })
		var calls sync.WaitGroup
		for name, op := range ops {
			calls.Go(func() {
				if err := op(t.Context(), r); !kind.Is(err, kind.Unavailable) || time.Since(start) != knownAfter {
					t.Errorf("%s: got %v after %v", name, err, time.Since(start))
				}
			})
		}
		calls.Wait()

		proxy.SetPaused(false)
		if _, err := r.Stat(t.Context(), testSpec(1, 2).Shard); !kind.Is(err, kind.Unavailable) {
			t.Errorf("a new call to an unreachable node: %v", err)
		}
		r.SetReachable(true)
		time.Sleep(2 * time.Second) // reconnect
		if err := writeShard(t.Context(), r, testSpec(5, 3)); err != nil {
			t.Errorf("a write after the node has returned: %v", err)
		}
	})
}
