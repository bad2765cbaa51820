package reopen

import (
	"time"

	"holdfast/internal/id"
)

const (
	// minBackoff and maxBackoff limit the delay between attempts to use a drive that keeps failing
	// with transient errors. The maximum is short, because the drive itself is healthy.
	minBackoff, maxBackoff = time.Second, 30 * time.Second
	// stablePeriod is how long a reopened drive must stay online to reset its backoff.
	stablePeriod = time.Minute
)

// nextBackoff returns the delay that follows d, which is 0 before the first retry.
func nextBackoff(d time.Duration) time.Duration { return min(max(2*d, minBackoff), maxBackoff) }

// recovery records the last time that a drive was reopened after a transient error.
type recovery struct {
	at      time.Time
	backoff time.Duration // delay before that reopen
}

// repeatedFailureBackoff returns how long to wait before reopening a drive that has just failed.
func (o *Opener) repeatedFailureBackoff(d id.Drive) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	last, ok := o.recoveries[d]
	if !ok || time.Since(last.at) >= stablePeriod {
		return 0
	}
	return nextBackoff(last.backoff)
}

// recordRecovery starts the stable period of a drive that was reopened after the given backoff.
func (o *Opener) recordRecovery(d id.Drive, backoff time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.recoveries == nil {
		o.recoveries = map[id.Drive]recovery{}
	}
	o.recoveries[d] = recovery{time.Now(), backoff}
}
