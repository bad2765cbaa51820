package outbox

import (
	"hash/fnv"
	"sync"
)

// SendInKeyOrder calls the send function for each event index from 0 to n-1. Events with the same
// key are sent in order, and events with different keys may be sent concurrently. If an event
// fails, SendInKeyOrder returns the lowest failed index and the error for that index. Otherwise it
// returns n.
func SendInKeyOrder(n, concurrency int, key func(int) string, send func(int) error) (int, error) {
	lanes := make([][]int, concurrency)
	for i := range n {
		h := fnv.New32a()
		_, _ = h.Write([]byte(key(i)))
		row := int(h.Sum32()) % concurrency
		lanes[row] = append(lanes[row], i)
	}
	var (
		mu     sync.Mutex
		failed error
		first  = n // index of the first failed event
		wg     sync.WaitGroup
	)
	for _, row := range lanes {
		wg.Go(func() {
			for _, i := range row {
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
			}
		})
	}
	wg.Wait()
	return first, failed
}
