package repair

import (
	"context"
	"time"
)

// scrubRate returns how many bytes per second this node's scrub may read from all drives in the
// cluster. The rate is proportional to the number of local drives. When all nodes scrub, each drive
// is therefore read at the configured limit.
func (r *Repairer) scrubRate() float64 {
	return float64(r.cfg.scrubBytesPerSecond) * float64(max(1, len(r.cfg.LocalDrives())))
}

// throttleScrub sleeps for the time needed to read the given number of bytes at scrubRate.
func (r *Repairer) throttleScrub(ctx context.Context, bytes float64) {
	sleepOrWake(ctx, time.Duration(bytes/r.scrubRate()*float64(time.Second)), nil)
}

// throttledSink is an io.Writer that discards the object data read by a deep scrub. Each write
// calls the underlying function with the number of bytes, and that function sleeps to enforce the
// rate limit.
type throttledSink func(bytes float64)

// Write implements io.Writer.
func (s throttledSink) Write(b []byte) (int, error) {
	s(float64(len(b)))
	return len(b), nil
}
