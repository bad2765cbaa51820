package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
)

// sendBuffer collects the outgoing messages of one loop iteration, grouped by destination drive.
type sendBuffer map[id.Drive][]Message

func (b *sendBuffer) add(m Message) {
	if *b == nil {
		*b = sendBuffer{}
	}
	(*b)[m.To] = append((*b)[m.To], m)
}

// maxBufferedDrives is the maximum number of drives whose buffers are kept for reuse.
const maxBufferedDrives = 64

func (b *sendBuffer) flush(t Transport) {
	for to, msgs := range *b {
		if len(msgs) > 0 {
			t.Send(msgs)
			(*b)[to] = clearForReuse(msgs)
		}
	}
	if len(*b) > maxBufferedDrives {
		*b = nil
	}
}

// sendRaftMessage sends an outgoing Raft message, or delays it if it is not urgent.
func (l *loop) sendRaftMessage(r *replica, m *pb.Message) {
	to := m.GetTo()
	switch m.GetType() {
	case pb.MsgVote:
		if m.GetTerm() < r.hard.Term { // the election was replaced; see step
			return
		}
		if r.respectsLease {
			m.Context = nil // marks a leadership transfer
		}
	case pb.MsgSnap:
		l.sendSnapshot(r, m)
		return
	case pb.MsgApp:
		if len(m.GetEntries()) == 0 {
			// Announce membership changes immediately, because the members may soon need to elect a
			// leader.
			if r.config.IsJoint() || r.membership.unannounced {
				l.bufferMessage(r, m)
				return
			}
			r.holdCommitUpdate(m)
			return
		}
		r.discardHeldMessages(to)
		if r.plan.isLazy(to) {
			l.delayAppend(r, m)
			return
		}
	case pb.MsgHeartbeat:
		// A standby cannot confirm a read, so it needs only one heartbeat per interval.
		if r.config.IsStandby(to) && len(m.GetContext()) > 0 && l.tick-r.contacts[to].tick < uint64(l.cfg.HeartbeatTicks) {
			return
		}
		// This heartbeat would create the learner and thereby drop the voter on the same drive.
		// Send it only if the group has a quorum without that voter.
		if _, started := r.contacts[to]; !started && m.GetCommit() == 0 && r.isLeader() && r.config.IsLearner(to) {
			if old := r.config.VoterOnDrive(r.config.Members[to]); old != 0 && !l.leaderView(r).hasQuorumWithout(old, true) {
				return
			}
		}
		if number := decodeReadSeq(m.GetContext()); number != 0 && r.probes != nil {
			r.probes.recordProbe(number)
		}
	case pb.MsgHeartbeatResp:
		if len(m.GetContext()) == 0 { // a response with a context is urgent, because a read is waiting for it
			r.held = append(r.held, m)
			return
		}
	}
	l.bufferMessage(r, m)
}

func (l *loop) bufferMessage(r *replica, m *pb.Message) {
	drive, ok := r.memberDrive(m.GetTo())
	if !ok {
		return
	}
	l.send(Message{
		Group: r.group, From: l.drive.ID, To: drive, Raft: m,
		Learner: r.isLeader() && r.config.IsLearner(m.GetTo()),
	})
}
