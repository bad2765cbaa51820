package repair

import (
	"context"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
)

// The default scrub intervals. A hard disk that clients keep busy is scrubbed at about 17 MB/s, so one
// that is larger than largeDiskBytes may need more than half of defaultScrubInterval.
const (
	defaultScrubInterval   = 7 * 24 * time.Hour
	largeDiskScrubInterval = 30 * 24 * time.Hour
	largeDiskBytes         = 5_000_000_000_000
)

// scrubPeriod returns the scrub interval, or a century if periodic scrubs are disabled.
func (r *scrubber) scrubPeriod() time.Duration {
	isLargeDisk := func(d cluster.DriveView) bool {
		return d.Status.Rotational && d.Status.TotalBytes > largeDiskBytes && !r.isLost(d.ID)
	}
	switch {
	case r.cfg.ScrubInterval < 0:
		return 100 * 365 * 24 * time.Hour
	case r.cfg.ScrubInterval > 0:
		return r.cfg.ScrubInterval
	case slices.ContainsFunc(r.driveSet().View.Drives, isLargeDisk):
		return largeDiskScrubInterval
	}
	return defaultScrubInterval
}

// scrubSpeedMargin is how much faster than strictly necessary a scrub reads by default. The margin
// covers the time that the scrub yields to clients.
const scrubSpeedMargin = 2

// driveScrubRate returns how many bytes per second a scrub may read from each drive. Unless an
// operator has set a rate, it is high enough to read the fullest drive in half the scrub interval.
func (r *scrubber) driveScrubRate() int64 {
	view := r.driveSet().View
	if rate := view.Settings.GetScrubBytesPerSecond(); rate > 0 {
		return int64(rate)
	}
	var used int64
	for i := range view.Drives {
		used = max(used, view.Drives[i].Status.TotalBytes-view.Drives[i].Status.FreeBytes)
	}
	return max(r.cfg.scrubBytesPerSecond, scrubSpeedMargin*used/int64(max(1, r.scrubPeriod().Seconds())))
}

// scrubRate returns how many bytes per second this node's scrub may read from all drives in the
// cluster. The rate is proportional to the number of local drives. When all nodes scrub, each drive
// is therefore read at driveScrubRate.
func (r *scrubber) scrubRate() float64 {
	return float64(r.driveScrubRate()) * float64(max(1, len(r.cfg.LocalDrives())))
}

// throttleScrub sleeps for the time needed to read the given number of bytes at scrubRate, and then
// for as long as the scrub is paused.
func (r *scrubber) throttleScrub(ctx context.Context, bytes float64) {
	_ = jobs.Pace(ctx, time.Duration(bytes/r.scrubRate()*float64(time.Second))) // the callers check ctx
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
