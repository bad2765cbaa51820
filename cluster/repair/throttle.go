package repair

import (
	"context"
	"time"
)

// scrubRate returns the number of bytes per second that this node's scrub may read across the
// cluster. It is proportional to the number of local drives, so each drive is read at the
// configured limit when all nodes scrub.
func (r *Repairer) scrubRate() float64 {
	return float64(r.cfg.scrubBytesPerSecond) * float64(max(1, len(r.cfg.LocalDrives())))
}

// throttleScrub sleeps for the time needed to read the given number of bytes at scrubRate.
func (r *Repairer) throttleScrub(ctx context.Context, bytes float64) {
	sleepOrWake(ctx, time.Duration(bytes/r.scrubRate()*float64(time.Second)), nil)
}

// throttledSink is an io.Writer that discards the object data read by a deep scrub. The function is
// called with the size of each write, and sleeps to enforce the rate limit.
type throttledSink func(bytes float64)

// Write implements io.Writer.
func (s throttledSink) Write(b []byte) (int, error) {
	s(float64(len(b)))
	return len(b), nil
}
