package outbox

import (
	"hash/fnv"
	"sync"
)

// SendInKeyOrder calls send for n events. Events with the same key are sent in order, and others
// concurrently. It returns the number of leading events that were delivered, and the error of the
// first one that failed.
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
		all    sync.WaitGroup
	)
	for _, row := range lanes {
		all.Go(func() {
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
	all.Wait()
	return first, failed
}
