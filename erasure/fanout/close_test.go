package fanout

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
)

// Requests can run concurrently with Close, because a server that is shutting down does not wait
// for requests blocked on a hung disk.
func TestCloseIsSafeDuringRequests(t *testing.T) {
	const requests = 2000
	f := newTestEnv(t, 3, nil).f
	var late sync.WaitGroup
	var cleaned atomic.Int64
	late.Go(func() {
		for range requests {
			f.runCleanup(t.Context(), func(context.Context) { cleaned.Add(1) })
		}
	})
	for cleaned.Load() < requests {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}
	late.Wait()
}
