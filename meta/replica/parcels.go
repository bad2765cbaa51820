package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
)

// sendBuffer collects the outgoing messages of one iteration by destination drive.
type parcels map[id.Drive][]Message

func (p *parcels) add(m Message) {
	if *p == nil {
		*p = parcels{}
	}
	(*p)[m.To] = append((*p)[m.To], m)
}

// maxBufferedDrives is the maximum number of drives whose buffers are kept for reuse.
const maxParcels = 64

func (p *parcels) flush(t Transport) {
	for to, msgs := range *p {
		if len(msgs) > 0 {
			t.Send(msgs)
			(*p)[to] = emptied(msgs)
		}
	}
	if len(*p) > maxParcels {
		*p = nil
	}
}

// sendRaftMessage sends an outgoing Raft message, or delays it if it is not urgent.
func (l *loop) send(r *replica, m *pb.Message) {
	to := m.GetTo()
	if l.answerFor(r, m) {
		return
	}
	switch m.GetType() {
	case pb.MsgSnap:
		l.sendSnapshot(r, m)
		return
	case pb.MsgApp:
		if len(m.GetEntries()) == 0 {
			// announce membership changes immediately, because the members may need to elect a
			// leader next
			if r.config.joint() || r.unsettled.open {
				l.post(r, m)
				return
			}
			r.hold(m)
			return
		}
		r.unhold(to)
		if r.late.has(to) {
			l.delay(r, m)
			return
		}
	case pb.MsgHeartbeat:
		// this heartbeat creates the learner, which drops the voter on the same drive
		if _, begun := r.heardFrom[to]; !begun && m.GetCommit() == 0 && r.leads() && r.config.isLearner(to) {
			if old := r.config.voterOn(r.config.members[to]); old != 0 && !l.look(r).majorityWithout(old, true) {
				return
			}
		}
		if number := decodeQuestion(m.GetContext()); number != 0 && r.questions != nil {
			r.questions.note(number)
		}
	case pb.MsgHeartbeatResp:
		if len(m.GetContext()) == 0 { // a response with a context is urgent, because a read is waiting for it
			r.held = append(r.held, m)
			return
		}
	}
	l.post(r, m)
}

func (l *loop) post(r *replica, m *pb.Message) {
	drive, ok := r.driveOf(m.GetTo())
	if !ok {
		return
	}
	l.out.add(Message{
		Group: r.group, From: l.drive.ID, To: drive, Raft: m,
		Learner: r.leads() && r.config.isLearner(m.GetTo()),
	})
}
