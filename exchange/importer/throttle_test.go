package importer

import (
	"testing"
	"testing/synctest"
	"time"
)

// A transfer waits for the bytes of earlier transfers, less the burst of one second.
func TestThrottleChargesEarlierTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := &jobRunner{}, time.Now()
		r.limit.Rate = func() int64 { return 1000 }
		for _, want := range []time.Duration{0, 9 * time.Second, 19 * time.Second} {
			if err := r.throttle(t.Context(), 10_000); err != nil || time.Since(began).Round(time.Millisecond) != want {
				t.Errorf("a transfer started after %s, want %s: %v", time.Since(began), want, err)
			}
		}
	})
}
