package outbox

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster/jobs"
)

// SendInKeyOrder calls the send function for each event index from 0 to n-1. Events with the same
// key are sent in order, and events with different keys may be sent concurrently. If an event
// fails, SendInKeyOrder returns the lowest failed index and the error for that index. Otherwise it
// returns n. Each sent event counts as progress of the job in ctx, because a page can take hours on
// a slow link.
func SendInKeyOrder(ctx context.Context, n, concurrency int, key func(int) string, send func(int) error) (int, error) {
	var starts []int // index of each key's first event
	byKey := map[string][]int{}
	for i := range n {
		k := key(i)
		if byKey[k] == nil {
			starts = append(starts, i)
		}
		byKey[k] = append(byKey[k], i)
	}
	var (
		mu      sync.Mutex
		failed  error
		first   = n // index of the first failed event
		senders errgroup.Group
	)
	sendKey := func(indexes []int) {
		for _, i := range indexes {
			mu.Lock()
			pastFailure := first < i
			mu.Unlock()
			if pastFailure { // events after a failure are resent anyway
				return
			}
			if err := send(i); err != nil {
				mu.Lock()
				defer mu.Unlock()
				if i < first {
					first, failed = i, err
				}
				return
			}
			jobs.Advance(ctx, 0)
		}
	}
	senders.SetLimit(concurrency)
	for _, start := range starts {
		senders.Go(func() error { sendKey(byKey[key(start)]); return nil })
	}
	_ = senders.Wait() // errors are collected in failed
	return first, failed
}
