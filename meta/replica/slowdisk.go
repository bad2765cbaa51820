package replica

import (
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/meta/slowness"
)

// Slow disk detection. If a quorum of followers is faster than the leader's disk, entries commit
// before the leader has stored them. The leader cannot apply an entry until it is in its own log,
// so reads have to wait. By measuring that delay, a leader detects that its disk is slower than the
// others.

// slowDiskPenaltyTicks is how long a drive declines leadership after its disk is found to be slow.
const slowDiskPenaltyTicks = 6000

// pendingCommit holds the index and commit time of an entry that may not be on the leader's disk
// yet.
type pendingCommit struct {
	index uint64
	since time.Time
}

// startDiskLagSample records when index was committed, unless a sample is already in progress.
func (r *replica) startDiskLagSample(index uint64) {
	if r.isLeader() && r.pendingCommit.index == 0 && index > r.hard.Commit {
		r.pendingCommit = pendingCommit{index, time.Now()}
	}
}

// finishDiskLagSample completes the current sample if the sampled index is among the given entries,
// which are now durable in the local log.
func (l *loop) finishDiskLagSample(r *replica, entries []*pb.Entry) {
	if n := len(entries); n > 0 && r.isLeader() && r.pendingCommit.index != 0 && entries[n-1].GetIndex() >= r.pendingCommit.index {
		lag := time.Since(r.pendingCommit.since)
		if l.tick-l.diskLatency.Tick > latencyTTLTicks { // the disk may have been fast in between
			l.slowness.Disk = slowness.Period{}
		}
		l.diskLatency = l.diskLatency.WithSample(lag, l.tick)
		l.slowness.Disk = l.slowness.Observe(l.slowness.Disk, lag >= slowThreshold, l.tick)
		r.pendingCommit = pendingCommit{}
	}
}

// declineIfDiskSlow checks whether the drive's disk is consistently slower than the followers'
// disks. If so, the drive declines leadership of all groups. A lag that is small compared with the
// response times of the other drives does not count, because no other leader would be much faster.
func (l *loop) declineIfDiskSlow() {
	behind := l.diskLatency.Minimum()
	if typical, _ := l.medianLatency(); !l.slowness.Disk.Confirmed || behind < max(slowThreshold, slowFactor*typical) {
		return
	}
	l.cfg.Logger.Warn("transferring metadata leadership because of high disk latency", "drive", l.drive.ID, "behind", behind)
	l.diskLatency, l.slowness.Disk, l.declined[l.drive.ID] = slowness.Window{}, slowness.Period{}, l.tick+slowDiskPenaltyTicks
}

// canOverrideDeclines reports whether r may transfer leadership to a member that has declined to
// lead. This is allowed if all other voters have declined and the local disk has just been measured
// as slower than theirs. Otherwise the last drive to become slow would remain the leader of its
// groups until the declines expire.
func (l *loop) canOverrideDeclines(r *replica) bool {
	justMeasured := l.declined[l.drive.ID]+reportTTLTicks > l.tick+slowDiskPenaltyTicks
	return justMeasured && !slices.ContainsFunc(r.config.MemberDrives(r.config.Conf.Voters), func(d id.Drive) bool { return l.declined[d] <= l.tick })
}
