package fanout

import (
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/id"
	"holdfast/node"
)

// healthTracker tracks the recent responsiveness of each drive. Entries are never evicted, because
// a cluster has few drives and IDs are not reused.
type healthTracker struct {
	drives sync.Map // id.Drive → *driveHealth
}

// driveHealth holds the smoothed mean and deviation of a drive's read latency. They are estimated
// in the same way as TCP round-trip times (RFC 6298). driveHealth also counts the abandoned
// operations that are still outstanding.
type driveHealth struct {
	meanNS, devNS   atomic.Int64
	abandonedWrites atomic.Int32
	slowUses        atomic.Uint32
	lateReads       atomic.Int32 // detached reads that have not returned
	uses            atomic.Uint32
	rotational      atomic.Bool
	lastRead        atomic.Pointer[time.Time] // when a hard disk last completed a read
}

func (h *healthTracker) forDrive(d id.Drive) *driveHealth {
	if v, ok := h.drives.Load(d); ok {
		return v.(*driveHealth)
	}
	v, _ := h.drives.LoadOrStore(d, new(driveHealth))
	return v.(*driveHealth)
}

// statusPeriod is the number of requests between queries of a drive's status. The query must be
// repeated because a remote drive's status is initially unknown and can change, but it is too
// expensive to run for every request.
const statusPeriod = 64

// isRotational reports whether the drive is on a hard disk.
func (d *driveHealth) isRotational(drive node.Drive) bool {
	if d.uses.Add(1)%statusPeriod == 1 {
		d.rotational.Store(drive.Status().Rotational)
	}
	return d.rotational.Load()
}

// recordProgress records that the drive has completed a read.
func (d *driveHealth) recordProgress() {
	if d.rotational.Load() {
		now := time.Now()
		d.lastRead.Store(&now)
	}
}

// recordLatency adds the duration of a read to the estimate. Concurrent calls may lose a sample,
// which is acceptable.
func (d *driveHealth) recordLatency(latency time.Duration) {
	mean, dev := d.meanNS.Load(), d.devNS.Load()
	if mean == 0 {
		d.meanNS.Store(max(1, int64(latency)))
		d.devNS.Store(int64(latency) / 2)
		return
	}
	diff := int64(latency) - mean
	d.meanNS.Store(max(1, mean+diff/8))
	d.devNS.Store(dev + (max(diff, -diff)-dev)/4)
}

// expectedLatency returns an estimated upper bound on the drive's read latency: the mean plus four
// deviations. It returns 0 if there are no samples.
func (d *driveHealth) expectedLatency() time.Duration {
	return time.Duration(d.meanNS.Load() + 4*d.devNS.Load())
}
