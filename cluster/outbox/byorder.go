package outbox

import (
	"hash/fnv"
	"sync"
)

// SendInKeyOrder calls send for n events. Events with the same key are sent in order, and others
// concurrently. It returns the number of leading events that were delivered, and the error of the
// first one that failed.
func InOrder(n, rows int, key func(int) string, send func(int) error) (int, error) {
	places := make([][]int, rows)
	for i := range n {
		h := fnv.New32a()
		_, _ = h.Write([]byte(key(i)))
		row := int(h.Sum32()) % rows
		places[row] = append(places[row], i)
	}
	var (
		mu     sync.Mutex
		failed error
		first  = n // index of the first failed event
		all    sync.WaitGroup
	)
	for _, row := range places {
		all.Go(func() {
			for _, i := range row {
				mu.Lock()
				late := first < i
				mu.Unlock()
				if late { // events after a failure are resent anyway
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
