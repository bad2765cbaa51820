package replica

import (
	"errors"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/meta/history"
)

// Recovery from a gap in the log. Up to release 0.3.0, a log on a full file system could reject one
// record and then store later records. Replay keeps the entries before the gap, and the newest term
// and vote. Every record includes the hard state, so the replica never forgets a vote that it has
// sent.
//
// The replica has not applied any entry in or after the gap, but as a follower it may have
// acknowledged those entries. Until a leader has filled the gap, the replica therefore votes as if
// it still had those entries, and it cannot win an election.
//
// If no voter had the entries, this rule would block the group forever. However, a client gets a
// response only after some replica has applied the command, and that replica has the command's
// entry before any gap in its own log. The rule is therefore relaxed once all other voters have
// reported their last entries in pre-votes: a candidate then needs only the newest reported entry.
// A sole voter has no reports to wait for.

// gapFillTicks is how long a leader is given to fill a gap in a replica's log. If the gap is still
// there afterward and the log exceeds its size limit, the replica is marked as lost.
const gapFillTicks = 300

var errGapUnfilled = errors.New("replica: raft log exceeded its size limit before missing entries were restored")

// shouldDropDuringGap reports whether m must be dropped because it could elect a leader that lacks
// entries from the gap. If m requests a vote, it also records the candidate's last entry.
func (r *replica) shouldDropDuringGap(m *pb.Message) bool {
	if r.gap == nil {
		return false
	}
	switch m.GetType() {
	case pb.MsgPreVote, pb.MsgVote:
		last := history.EntryID{Index: m.GetIndex(), Term: m.GetLogTerm()}
		r.gap.Reported[m.GetFrom()] = last
		r.updateGap()
		return r.gap != nil && last.OlderThan(r.gap.Floor)
	case pb.MsgPreVoteResp, pb.MsgTimeoutNow:
		r.updateGap()
		return r.gap != nil && !m.GetReject()
	}
	return false
}

// updateGap lowers r.gap.floor if all voters have reported their last entries. Once the log has
// reached the floor, updateGap clears r.gap so that the replica
// can vote normally again.
func (r *replica) updateGap() {
	if r.gap == nil {
		return
	}
	if newest, ok := r.newestReported(); ok && newest.OlderThan(r.gap.Floor) {
		r.gap.Floor = newest
	}
	if !r.st.LastID().OlderThan(r.gap.Floor) {
		r.gap = nil
	}
}

// newestReported compares the last log entries that the other voters have reported, and returns the
// newest. ok is false until every other voter has reported its last entry.
func (r *replica) newestReported() (newest history.EntryID, ok bool) {
	if !r.config.IsVoter(r.id) || r.raftApplied < r.hard.Commit { // the configuration may be outdated
		return newest, false
	}
	voters := r.config.Voters()
	for i := max(r.raftApplied, r.st.Base.Index) + 1; i <= r.st.Last(); i++ {
		if pb.EntryType(r.st.Ref(i).Type) != pb.EntryNormal { // this entry may have promoted a learner
			voters = slices.Collect(maps.Keys(r.config.Members))
			break
		}
	}
	for _, raftID := range voters {
		last, reported := r.gap.Reported[raftID]
		if !reported && raftID != r.id {
			return newest, false
		}
		if newest.OlderThan(last) {
			newest = last
		}
	}
	return newest, true
}

// checkLogGaps reports whether the log of any replica has a gap. While there is a gap, the drive's
// log must not be truncated, so that the next replay detects the gap again.
//
// If the log exceeds its size limit and the leader has not filled a gap in time, checkLogGaps stops
// the replica and marks it as lost. A replica without a leader is never stopped, because it may be
// the group's last usable replica. In that case the log continues to grow.
func (l *loop) checkLogGaps() (keepLog bool) {
	for _, r := range l.replicas {
		if r.updateGap(); r.gap == nil {
			continue
		}
		keepLog = true
		switch {
		case r.lead == raft.None:
			r.gap.LedSince = 0
			if l.trim.overLimit && !r.gap.Warned {
				r.gap.Warned = true
				l.cfg.Logger.Warn("cannot truncate the raft log of a drive because a metadata replica has a gap "+
					"and its group has no leader; bring the other replicas of the group online", "drive", l.drive.ID, "group", r.group)
			}
		case r.gap.LedSince == 0:
			r.gap.LedSince = l.tick
		case l.trim.overLimit && l.tick-r.gap.LedSince >= gapFillTicks:
			l.stopReplica(r)
			l.markReplicaLost(r.group, r.id, r.history, errGapUnfilled)
		}
	}
	return keepLog
}
