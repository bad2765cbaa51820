package replica

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// onMessage handles a message from a replica on another drive.
func (l *loop) onMessage(m *Message) {
	r := l.replicas[m.Group]
	switch {
	case l.halted[m.Group].busy:
	case m.Gone != 0:
		l.onRemovalNotice(r, m)
	case m.Control != nil && m.Control.Claim != nil:
		l.onClaim(m)
	case !l.admit(r, m):
	case m.Control != nil:
		l.onControl(m)
	default:
		l.onRaftMessage(r, m)
	}
}

// onRaftMessage handles an admitted Raft message. r is the group's running replica, or nil.
func (l *loop) onRaftMessage(r *replica, m *Message) {
	to := m.Raft.GetTo()
	if r != nil && r.id > to && m.Learner && r.st.Last() == 0 && !r.installing && l.tick-r.leaderContactTick > learnerTimeoutTicks && r.lead == raft.None {
		l.dropReplica(r, "empty, and unused by its own history")
		r = nil
	}
	if r == nil || r.id < to {
		if r = l.createLearner(m, r); r == nil {
			l.replyReplicaLost(m)
			return
		}
	}
	if r.id != to || l.dropDuringVoteDelay(m) || r.shouldDropDuringGap(m.Raft) {
		return
	}
	if !l.recordContact(r, m.Raft.GetFrom(), m.From) || r.isFromOldGeneration(m.Raft) {
		return
	}
	switch m.Raft.GetType() {
	case pb.MsgApp:
		if r.stateLost && !r.acceptsAppend(m) {
			return
		}
	case pb.MsgPreVote, pb.MsgVote:
		if r.stateLost && !r.refilling {
			l.requestStateFromCandidate(r, m)
		}
		m.Raft = r.discountOutdatedTerms(m)
	case pb.MsgSnap:
		l.stepSnapshot(r, m)
		return
	case pb.MsgHeartbeatResp:
		l.recordLatency(r, m.From, decodeReadSeq(m.Raft.GetContext()))
	}
	if err := r.checkAckedEntries(m.Raft); err != nil {
		l.haltReplica(r, err)
		// The replica must not vote again. Write a tombstone, because its log would look intact
		// after a restart.
		l.writeTombstone(r.group, r.id, true)
		l.replyReplicaLost(m)
		return
	}
	l.step(r, m.Raft)
}

// checkAckedEntries returns an error if a heartbeat shows that r has lost entries that it
// acknowledged. The check relies on the fact that the commit index in a heartbeat never exceeds the
// recipient's acknowledged index. Missing entries mean that the disk dropped synced writes, so the
// log is treated as corrupt.
func (r *replica) checkAckedEntries(m *pb.Message) error {
	if m.GetType() != pb.MsgHeartbeat || m.GetCommit() <= r.st.Last() {
		return nil
	}
	return fmt.Errorf("replica: group %d: the disk lost synced writes (log ends at index %d, acknowledged up to %d)",
		r.group, r.st.Last(), m.GetCommit())
}
