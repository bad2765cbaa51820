package wait

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitIncludesWorkStartedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Counter
		c.Wait()
		began := time.Now()
		c.Go(func() {
			time.Sleep(time.Second)
			c.Go(func() { time.Sleep(time.Second) })
		})
		var waiters sync.WaitGroup
		for range 2 {
			waiters.Go(func() {
				if c.Wait(); time.Since(began) != 2*time.Second {
					t.Errorf("it waited for %s", time.Since(began))
				}
			})
		}
		waiters.Wait()
	})
}
