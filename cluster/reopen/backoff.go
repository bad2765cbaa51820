package reopen

import (
	"time"

	"holdfast/internal/id"
)

const (
	// minBackoff and maxBackoff limit the delay between attempts to use a drive that keeps failing
	// with transient errors. The maximum is short, because such errors do not indicate a faulty
	// disk.
	minBackoff, maxBackoff = time.Second, 30 * time.Second
	// stablePeriod is how long a reopened drive must stay online to reset its backoff.
	stablePeriod = time.Minute
)

// recovery records the last time that a drive was reopened after a transient error.
type recovery struct {
	at      time.Time
	repeats int // result of repeatedFailures before that reopen
}

// repeatedFailures returns how many times in a row a drive that has just failed did so within
// stablePeriod of being reopened.
func (o *Opener) repeatedFailures(d id.Drive) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	last, ok := o.recoveries[d]
	if !ok || time.Since(last.at) >= stablePeriod {
		return 0
	}
	return last.repeats + 1
}

// recordRecovery starts the stable period of a drive that was reopened.
func (o *Opener) recordRecovery(d id.Drive, repeats int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.recoveries == nil {
		o.recoveries = map[id.Drive]recovery{}
	}
	o.recoveries[d] = recovery{time.Now(), repeats}
}
