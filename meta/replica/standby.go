package replica

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"holdfast/internal/id"
	"holdfast/meta/raftstate"
)

// Standbys. A standby is a permanent learner. It keeps a copy of its group on a slow disk, from
// which the group can be recovered if all voters are lost (see forcequorum.go). No commit
// waits for a standby, so a drive collects the entries of all its standbys and writes them with one
// fdatasync per interval. If the leaders batched the entries instead, the drive would sync
// separately for each group.

const (
	// standbyWriteTicks is the interval at which a drive writes the entries of its standbys. The
	// entries are written sooner if they fill a record, or if a voter on the drive also writes.
	standbyWriteTicks = 10
	// unknownLag is the result of Host.StandbyLag while no standby has confirmed its position.
	unknownLag = 24 * time.Hour
)

// canDelayWrite reports whether r may wait for the next write interval before it writes entries.
// Membership changes and empty entries are not delayed, because the leader is waiting to learn
// which members have them.
func (r *replica) canDelayWrite(entries []*pb.Entry) bool {
	return r.config.IsStandby(r.id) && len(entries) > 0 &&
		!slices.ContainsFunc(entries, func(e *pb.Entry) bool { return e.GetType() != pb.EntryNormal || len(e.GetData()) == 0 })
}

// submitBatchIfDue submits the current batch, unless it holds only entries of standbys and their
// write interval has not passed.
func (l *loop) submitBatchIfDue() {
	if b := l.batch; b != nil && (b.urgent || l.stopping || l.tick-b.startTick >= standbyWriteTicks) {
		l.submitBatch()
	}
}

// selectRecipients selects the other local drives that hold a standby of r's group, or a voter on a
// fallback drive.
func (l *loop) selectRecipients(r *replica) {
	var found []*raftstate.SharedEffects
	for raftID, drive := range r.config.Members {
		if other := l.host.driveLoop(drive); other != nil && other != l && (r.config.IsStandby(raftID) || l.isFallback(drive)) {
			found = append(found, &other.apply.shared)
		}
	}
	l.apply.shared.SetRecipients(r.group, found)
}

// standbyProgress is the leader's record of how far one standby is behind.
type standbyProgress struct {
	// index is the commit index that was sampled at tick. Once the standby has stored that index,
	// it has every entry that was committed up to tick.
	index, tick uint64
	// syncedTick is the latest tick up to which the standby is known to have all committed entries,
	// or 0 if there is no such tick.
	syncedTick uint64
}

// trackStandbys is called on every tick, and selects the recipients of r's effects. If r is the
// leader, it updates the lag of the standbys. If r is a standby, it clears the known leader after a
// timeout, because Raft does so only for members that can campaign.
func (l *loop) trackStandbys(r *replica) {
	if l.tick%standbyWriteTicks == 0 {
		l.selectRecipients(r)
	}
	if r.config.IsStandby(r.id) && r.lead != raft.None && !l.hasActiveLeader(r) {
		_ = r.node.ForgetLeader() // fails only with lease-based reads
	}
	if !r.isLeader() || len(r.config.Standbys)+len(r.standbys) == 0 {
		return
	}
	next, least := make(map[uint64]standbyProgress, len(r.config.Standbys)), unknownLag
	// A new leader's commit index can be stale, but its first entry follows all earlier commits.
	commit := max(r.hard.Commit, r.firstIndex)
	r.node.WithProgress(func(raftID uint64, _ raft.ProgressType, p tracker.Progress) {
		if !r.config.IsStandby(raftID) {
			return
		}
		s, known := r.standbys[raftID]
		switch {
		case p.Match >= commit:
			s = standbyProgress{commit, l.tick, l.tick}
		case !known:
			s = standbyProgress{commit, l.tick, 0}
		case p.Match >= s.index:
			s = standbyProgress{commit, l.tick, s.tick}
		}
		if next[raftID] = s; s.syncedTick != 0 {
			least = min(least, l.timeSince(s.syncedTick))
		}
	})
	if r.standbys = next; len(next) == 0 {
		least = 0
	}
	l.host.groups[r.group].standbyLag.Store(int64(least))
}

func (l *loop) timeSince(tick uint64) time.Duration { return time.Duration(l.tick-tick) * tickInterval }

// standbyLag returns the value of MemberStatus.Lag for a standby of the group that r leads.
func (l *loop) standbyLag(r *replica, raftID uint64) time.Duration {
	s, known := r.standbys[raftID]
	switch {
	case !known:
		return 0
	case s.syncedTick == 0:
		return l.timeSince(s.tick)
	}
	return l.timeSince(s.syncedTick)
}

// StandbyLag returns the lag of the most up-to-date standby of a locally led group. That standby
// has stored every committed command older than the lag. The result is 0 if there are no standbys.
func (h *Host) StandbyLag(group uint32) time.Duration {
	lead := h.localLeader(group)
	if lead == nil || len(lead.config.Standbys) == 0 {
		return 0
	}
	return time.Duration(h.groups[group].standbyLag.Load())
}

// isFallback reports whether d is a data drive in a cluster that has metadata drives. Voters on
// such a drive avoid leadership and are the last choice for a quorum.
func (l *loop) isFallback(d id.Drive) bool { return l.cfg.IsFallback != nil && l.cfg.IsFallback(d) }
