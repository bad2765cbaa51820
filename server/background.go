package server

import (
	"context"
	"sync"
	"time"
)

// backgroundStopTimeout is how long shutdown waits for each background component. The limit is
// needed because a system call on a hung disk never returns.
const backgroundStopTimeout = 5 * time.Second

// startBackground runs each job in its own goroutine. The stop function cancels the jobs and waits
// for them to return.
func startBackground(jobs ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, f := range jobs {
		all.Go(func() { f(ctx) })
	}
	return func() {
		cancel()
		all.Wait()
	}
}
