package wait

import (
	"time"
)

// ExceptStragglers runs task(0) to task(n-1) concurrently and waits for them. A task reports
// whether it succeeded. Once a task has succeeded, ExceptStragglers also returns when grace passes
// without another success. If grace is 0, it waits for all tasks.
//
// The result has a channel for each task that was still running, which is closed when that task
// returns.
func ExceptStragglers(n int, grace time.Duration, task func(i int) bool) (running map[int]<-chan struct{}) {
	running = make(map[int]<-chan struct{}, n)
	succeeded, finished := make([]bool, n), make(chan int, n)
	for i := range n {
		done := make(chan struct{})
		running[i] = done
		go func() {
			defer close(done)
			succeeded[i] = task(i)
			finished <- i
		}()
	}
	var timeout <-chan time.Time
	for len(running) > 0 {
		select {
		case i := <-finished:
			delete(running, i)
			if succeeded[i] && grace > 0 {
				timeout = time.After(grace)
			}
		case <-timeout:
			return running
		}
	}
	return running
}
