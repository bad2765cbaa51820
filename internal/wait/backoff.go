package wait

import (
	"math/rand/v2"
	"time"
)

// Backoff returns how long to wait before retrying, given the number of consecutive failures. It
// returns 0 if there were no failures. The delay starts at minDelay and doubles with each failure,
// up to maxDelay. If minDelay exceeds maxDelay, maxDelay takes precedence.
//
// Random jitter shortens the delay by up to a fifth, but never below minDelay. This keeps callers
// that failed at the same time from retrying in lockstep.
func Backoff(failures int, minDelay, maxDelay time.Duration) time.Duration {
	return BackoffWithJitter(failures, minDelay, maxDelay, rand.Float64()) //nolint:gosec // jitter need not be unpredictable
}

// BackoffWithJitter is like [Backoff], but the caller supplies the random value. The jitter
// argument must be between 0 and 1. A value of 0 gives the full delay, and 1 shortens it by a
// fifth.
func BackoffWithJitter(failures int, minDelay, maxDelay time.Duration, jitter float64) time.Duration {
	if failures <= 0 {
		return 0
	}
	delay := maxDelay
	if doublings := failures - 1; minDelay <= maxDelay>>doublings { // shifting minDelay could overflow
		delay = minDelay << doublings
	}
	delay -= time.Duration(jitter * float64(delay/5))
	return min(maxDelay, max(minDelay, delay))
}
