package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
)

// This file tracks the other members of a group, local or remote, based on the messages they send.

// peerContact holds the leader's record of one member. tick is the time of the member's last
// message. catchUpIndex is the index that the member must reach, after a period of inactivity, to
// count as caught up.
type peerContact struct{ tick, catchUpIndex uint64 }

// recordContact records that r has received a message from the given member and drive. It returns
// false if the sender has been removed from the group.
func (l *loop) recordContact(r *replica, senderID uint64, drive id.Drive) bool {
	if senderID == r.lead {
		r.leaderContactTick, r.suspects = l.tick, nil
	}
	if r.isLeader() {
		now := peerContact{l.tick, r.contacts[senderID].catchUpIndex}
		if !l.isActive(r, senderID) {
			now.catchUpIndex = r.st.Last()
		}
		r.contacts[senderID] = now
	}
	if r.config.WasRemoved(senderID) {
		r.queueRemovalNotice(senderID, drive)
		return false
	}
	if !r.config.IsMember(senderID) {
		if r.peers == nil {
			r.peers = make(map[uint64]id.Drive)
		}
		r.peers[senderID] = drive
	}
	return true
}

// initLeaderState resets the leader-only fields of r. Voters and standbys are initially assumed to
// be active. Any other learner has to respond first, because it may not have been created yet.
func (r *replica) initLeaderState(tick uint64) {
	r.reportedLost, r.awaitingState, r.removalApproved, r.pendingRemovals = map[uint64]bool{}, map[uint64]uint64{}, map[id.Drive]uint64{}, map[uint64]id.Drive{}
	r.membership, r.applyProgress = membershipState{unannounced: true, changed: true}, applyProgress{}
	r.leaderSince, r.preferred, r.heartbeatsAligned, r.probes, r.pendingCommit = tick, 0, false, &probeHistory{}, pendingCommit{}
	r.contacts = make(map[uint64]peerContact, len(r.config.Members))
	r.standbys = nil
	for _, raftID := range append(r.config.Voters(), r.config.Standbys...) {
		r.contacts[raftID] = peerContact{tick: tick}
	}
}

// isActive reports whether the leader has recently received a message from a member. Raft's
// RecentActive is not suitable, because it is reset every ElectionTicks and stays false until the
// next heartbeat response.
func (l *loop) isActive(r *replica, raftID uint64) bool {
	last, ok := r.contacts[raftID]
	return raftID == r.id || ok && l.tick-last.tick <= 2*uint64(l.cfg.ElectionTicks)
}

// onReplicaLost records a member's report that it is lost.
func (r *replica) onReplicaLost(m *Message) {
	from := m.Control.From
	if r.isLeader() && r.config.Members[from] == m.From {
		r.reportedLost[from], r.foreignRaftID = true, max(r.foreignRaftID, m.Control.Index)
	}
}

// replyReplicaLost notifies the leader that sent m if the recipient is permanently unavailable.
// This is the case if:
//
//   - the recipient has a tombstone, is halted, or cannot be created because of a quarantine; or
//   - the recipient does not exist, although the leader considers it a voter or has received
//     acknowledgments from it.
func (l *loop) replyReplicaLost(m *Message) {
	switch m.Raft.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
	default:
		return
	}
	to := m.Raft.GetTo()
	acknowledged := m.Raft.GetType() == pb.MsgHeartbeat && m.Raft.GetCommit() > 0
	if l.halted[m.Group].raftID >= to || l.tombstones[m.Group].RaftID >= to || !m.Learner || acknowledged || l.isQuarantined(m.Group) {
		l.send(Message{Group: m.Group, From: l.drive.ID, To: m.From, Control: &Control{Kind: ReplicaLost, From: to, To: m.Raft.GetFrom(), Index: l.tombstones[m.Group].RaftID}})
	}
}

// isFull reports whether a drive has only its reserved space left.
func (l *loop) isFull(drive id.Drive) bool {
	if here := l.host.driveLoop(drive); here != nil {
		return here.full.Load()
	}
	return l.cfg.IsFull != nil && l.cfg.IsFull(drive)
}
