package replica

import (
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
)

const (
	// Snapshots may use half of a drive's reserve, so that a group can regain its redundancy when all
	// drives are full. A snapshot of at most a sixteenth of the reserve is always accepted.
	keptReserveDivisor   = 2
	smallSnapshotDivisor = 16
	// noSpaceRetryTicks is how long a sender waits after a drive had no space for a snapshot.
	noSpaceRetryTicks = uint64(30 * time.Second / tickInterval)
)

// A spaceClaim accounts for the disk space that one incoming snapshot still needs. The replica's old
// state is deleted only after the snapshot has been installed.
type spaceClaim struct {
	l         *loop
	remaining int64 // included in l.incomingBytes
}

// update records how much of the snapshot has been written, and how much remains. It returns an error
// of kind Full if the drive has no room for the rest of all incoming snapshots.
func (c *spaceClaim) update(written, remaining int64) error {
	all := c.l.incomingBytes.Add(remaining - c.remaining)
	if c.remaining = remaining; c.l.drive.Space == nil {
		return nil
	}
	free, reserve := c.l.drive.Space()
	if room := free - reserve/keptReserveDivisor; all > room && written+remaining > reserve/smallSnapshotDivisor {
		return kind.New(kind.Full, "replica: drive %s has room for %s, but incoming metadata needs %s more; free space or add drives",
			c.l.drive.ID, quantity.FormatBytes(max(0, room)), quantity.FormatBytes(all))
	}
	return nil
}

func (c *spaceClaim) release() { c.l.incomingBytes.Add(-c.remaining) }
