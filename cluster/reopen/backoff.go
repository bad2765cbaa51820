package reopen

import (
	"time"

	"holdfast/internal/id"
)

const (
	// minBackoff and maxBackoff limit the retry delay for a drive that keeps failing. The maximum is
	// short, because the same fault can affect all drives, and the store is down in the meantime.
	minBackoff, maxBackoff = time.Second, 30 * time.Second
	// stablePeriod is how long a reopened drive must stay online before its backoff is reset.
	stablePeriod = time.Minute
)

// recovery records the last time that a drive was reopened.
type recovery struct {
	at      time.Time
	repeats int // result of repeatedFailures before that reopen
}

// repeatedFailures returns the number of consecutive times that drive d has failed within
// stablePeriod of being reopened. It must be called just after d has failed.
func (o *Opener) repeatedFailures(d id.Drive) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	last, ok := o.recoveries[d]
	if !ok || time.Since(last.at) >= stablePeriod {
		return 0
	}
	return last.repeats + 1
}

// recordRecovery records that a drive was reopened. The stablePeriod is measured from this time.
func (o *Opener) recordRecovery(d id.Drive, repeats int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.recoveries == nil {
		o.recoveries = map[id.Drive]recovery{}
	}
	o.recoveries[d] = recovery{time.Now(), repeats}
}
