package replica

import (
	"context"
	"sync/atomic"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/quantity"
)

// transferStallTimeout is how long a snapshot transfer may go without progress. There is no overall
// time limit, because a replica can be arbitrarily large.
const transferStallTimeout = time.Minute

var (
	errStalled  = kind.New(kind.Timeout, "the new replica is not making progress")
	errObsolete = kind.New(kind.Canceled, "the leader changed or the replica was removed from the group")
)

// transfer tracks an outgoing snapshot on the sender. After the snapshot is sent, it tracks the
// recipient's progress in catching up.
type transfer struct {
	copyProgress
	cancel       context.CancelCauseFunc
	term         uint64 // term in which Raft requested the snapshot; 0 for a refill, which survives leader changes
	streaming    bool   // whether the snapshot is still being sent
	match        uint64 // the member's match index during catch-up
	lastProgress uint64 // tick of the last progress
}

// copyProgress counts the rows and bytes of a snapshot that have been sent or received.
type copyProgress struct{ rows, bytes atomic.Int64 }

func (c *copyProgress) set(rows uint64, bytes int64) {
	c.rows.Store(int64(rows))
	c.bytes.Store(bytes)
}

// snapshotProgress returns the rows and bytes copied so far by the snapshots that keep the drive
// from truncating its log. Outgoing snapshots always count. If any replica has lost its state, all
// incoming snapshots count too, because that replica retains the log from startup until its own
// snapshot arrives.
func (l *loop) snapshotProgress() (rows, bytes int64) {
	anyStateLost := false
	for _, r := range l.replicas {
		anyStateLost = anyStateLost || r.stateLost
	}
	for _, r := range l.replicas {
		if anyStateLost {
			rows, bytes = rows+r.received.rows.Load(), bytes+r.received.bytes.Load()
		}
		for _, t := range r.sending {
			rows, bytes = rows+t.rows.Load(), bytes+t.bytes.Load()
		}
	}
	return rows, bytes
}

// isStreamingTo reports whether a snapshot is being sent to a member.
func (r *replica) isStreamingTo(raftID uint64) bool {
	t := r.sending[raftID]
	return t != nil && t.streaming
}

// pruneTransfers cancels obsolete snapshots, and stops tracking members that have caught up or
// stalled.
func (l *loop) pruneTransfers(r *replica) {
	for to, t := range r.sending {
		switch v := l.leaderView(r); {
		case t.streaming:
			if !r.config.IsMember(to) || t.term != 0 && (v == nil || v.Term != t.term) {
				t.cancel(errObsolete)
			}
		case v == nil || !r.config.IsMember(to) || v.isCaughtUp(to) || l.tick-t.lastProgress > uint64(transferStallTimeout/tickInterval):
			delete(r.sending, to)
		case v.member(to).Match > t.match:
			t.match, t.lastProgress = v.member(to).Match, l.tick
		}
	}
}

// learnerProgress returns a counter that increases while a transfer to a learner makes progress.
func (r *replica) learnerProgress() (progress uint64) {
	for _, learner := range r.config.Conf.Learners {
		if t := r.sending[learner]; t != nil {
			progress += uint64(t.rows.Load()) + t.match
		}
	}
	return progress
}

const (
	// Snapshots may use a part of a drive's reserve, so that a group can regain its redundancy when all
	// drives are full. A small snapshot may use more. A drive goes offline once half of its reserve is
	// used. The values are sixteenths of the reserve.
	keptForLargeSnapshot = 11
	keptForSmallSnapshot = 9
	maxSmallSnapshot     = 1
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
	unit, kept := reserve/16, int64(keptForLargeSnapshot)
	if written+remaining <= maxSmallSnapshot*unit {
		all, kept = remaining, keptForSmallSnapshot // it need not wait for the large snapshots
	}
	if c.l.drive.KeepFree != nil {
		c.l.drive.KeepFree(all + reserve)
	}
	if room := free - kept*unit; all > room {
		c.l.shortfall.Store(&shortfall{bytes: all - room, at: time.Now()})
		return kind.New(kind.Full, "replica: drive %s has room for %s, but incoming metadata needs %s more; free space or add drives",
			c.l.drive.ID, quantity.FormatBytes(max(0, room)), quantity.FormatBytes(all))
	}
	return nil
}

func (c *spaceClaim) release() { c.l.incomingBytes.Add(-c.remaining) }

// shortfall records how much space a drive lacked when it last rejected a snapshot.
type shortfall struct {
	bytes int64
	at    time.Time
}

// SnapshotShortfall returns how many more free bytes a local drive needs for the snapshots that it is
// being sent. It returns 0 unless the drive has rejected one within the last three retry intervals.
func (h *Host) SnapshotShortfall(drive id.Drive) int64 {
	if l := h.driveLoop(drive); l != nil {
		if s := l.shortfall.Load(); s != nil && time.Since(s.at) < 3*time.Duration(noSpaceRetryTicks)*tickInterval {
			return s.bytes
		}
	}
	return 0
}
