package wait

import (
	"math/rand/v2"
	"time"
)

// Backoff returns the delay before a retry after the given number of consecutive failures, or 0 if
// there were none. The delay starts at minDelay and doubles with each failure, up to maxDelay.
// Random jitter shortens it by at most a fifth, but never below minDelay, so that callers that
// failed together do not keep retrying together. If the limits conflict, maxDelay applies.
func Backoff(failures int, minDelay, maxDelay time.Duration) time.Duration {
	return BackoffWithJitter(failures, minDelay, maxDelay, rand.Float64()) //nolint:gosec // jitter need not be unpredictable
}

// BackoffWithJitter is like [Backoff], for packages that receive randomness as an argument. jitter
// must be between 0 (the full delay) and 1 (a fifth less).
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
