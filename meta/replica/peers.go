package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
)

// A replica knows those on other drives, here or elsewhere, by their messages.

// heard is what a leader remembers of a member: the tick of its last message, and the index up to which it had to catch up when it came back.
type heard struct{ tick, owes uint64 }

// hearsMember notes that a raft ID on a drive wrote. It returns false for one that left the group.
func (l *loop) hearsMember(r *replica, from uint64, drive id.Drive) bool {
	if from == r.lead {
		r.heardLeader, r.suspects = l.tick, nil
	}
	if r.leads() {
		now := heard{l.tick, r.heardFrom[from].owes}
		if !l.active(r, from) {
			now.owes = r.st.last()
		}
		r.heardFrom[from] = now
	}
	if r.config.gone(from) || r.speaksFor(from) {
		r.removed(from, drive)
		return false
	}
	if !r.config.has(from) {
		if r.peers == nil {
			r.peers = make(map[uint64]id.Drive)
		}
		r.peers[from] = drive
	}
	return true
}

// beginLeading gives every voter the benefit of the doubt. A learner has to answer first: it may not have begun.
func (r *replica) beginLeading(tick uint64) {
	r.lost, r.needy, r.spared, r.leaving = map[uint64]bool{}, map[uint64]uint64{}, map[id.Drive]uint64{}, map[uint64]id.Drive{}
	r.unsettled, r.reached = unsettled{open: true, changed: true}, reached{}
	r.ledFrom, r.heir, r.inStep, r.questions, r.ahead = tick, 0, false, &questions{}, ahead{}
	r.heardFrom = make(map[uint64]heard, len(r.config.members))
	for _, raftID := range r.config.voters() {
		r.heardFrom[raftID] = heard{tick: tick}
	}
}

// active reports whether a leader heard of a member lately. Raft's own RecentActive is not it: that is
// cleared every ElectionTicks, and false until the next heartbeat is answered.
func (l *loop) active(r *replica, raftID uint64) bool {
	last, ok := r.heardFrom[raftID]
	return raftID == r.id || ok && l.tick-last.tick <= 2*uint64(l.cfg.ElectionTicks)
}

// onLost notes what a member says of itself.
func (r *replica) onLost(m *Message) {
	from := m.Control.From
	if r.leads() && r.config.members[from] == m.From {
		r.lost[from] = true
	}
}

// answerLost tells a leader that the replica it writes to is not here and cannot come back: it is
// dead or stopped, or there is none although the leader sees it as one that votes or has entries.
func (l *loop) answerLost(m *Message) {
	switch m.Raft.GetType() {
	case pb.MsgApp, pb.MsgHeartbeat, pb.MsgSnap:
	default:
		return
	}
	to := m.Raft.GetTo()
	acknowledged := m.Raft.GetType() == pb.MsgHeartbeat && m.Raft.GetCommit() > 0
	if l.halted[m.Group].raftID >= to || l.dead[m.Group].raftID >= to || !m.Learner || acknowledged {
		l.out.add(Message{Group: m.Group, From: l.drive.ID, To: m.From, Control: &Control{Kind: ReplicaLost, From: to, To: m.Raft.GetFrom()}})
	}
}

// isFull reports whether a drive has reached its reserve.
func (l *loop) isFull(drive id.Drive) bool {
	if here := l.host.loopOf(drive); here != nil {
		return here.full.Load()
	}
	return l.cfg.Full != nil && l.cfg.Full(drive)
}
