package replica

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// Slow disk detection. If a quorum of followers is faster than the leader's disk, entries commit
// before the leader has stored them. The leader cannot apply an entry until it is in its own log,
// so reads have to wait. By measuring that delay, a leader detects that its disk is slower than the
// others.

// slowDiskPenaltyTicks is how long a drive with a slow disk declines leadership before it is given
// another chance.
const slowDiskPenaltyTicks = 6000

// pendingCommit holds the index and commit time of an entry that may not be on the leader's disk
// yet.
type pendingCommit struct {
	index uint64
	since time.Time
}

// startDiskLagSample records when index was committed, unless a sample is already in progress.
func (r *replica) startDiskLagSample(index uint64) {
	if r.isLeader() && r.pendingCommit.index == 0 && index > r.hard.commit {
		r.pendingCommit = pendingCommit{index, time.Now()}
	}
}

// finishDiskLagSample completes the current sample if the sampled index is among the given entries,
// which are now durable in the local log.
func (l *loop) finishDiskLagSample(r *replica, entries []*pb.Entry) {
	if n := len(entries); n > 0 && r.isLeader() && r.pendingCommit.index != 0 && entries[n-1].GetIndex() >= r.pendingCommit.index {
		l.diskLatency = l.diskLatency.withSample(time.Since(r.pendingCommit.since), l.tick)
		r.pendingCommit = pendingCommit{}
	}
}

// declineIfDiskSlow checks whether the drive's disk is consistently slower than the followers'
// disks. If so, the drive declines leadership of all groups.
func (l *loop) declineIfDiskSlow() {
	behind := l.diskLatency.minimum()
	if behind < slowThreshold {
		return
	}
	l.cfg.Logger.Warn("transferring metadata leadership because this disk is slower than the others", "drive", l.drive.ID, "behind", behind)
	l.diskLatency, l.declined[l.drive.ID] = latencyWindow{}, l.tick+slowDiskPenaltyTicks
}
