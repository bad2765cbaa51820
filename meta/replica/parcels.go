package replica

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
)

// parcels collect the messages of a turn by drive.
type parcels map[id.Drive][]Message

func (p *parcels) add(m Message) {
	if *p == nil {
		*p = parcels{}
	}
	(*p)[m.To] = append((*p)[m.To], m)
}

// maxParcels bounds the drives that are remembered.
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

// send addresses a message of raft's.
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
			if r.config.joint() || r.unsettled.open { // all learn at once who is a member: they may have to elect a leader next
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
		if _, begun := r.heardFrom[to]; !begun && m.GetCommit() == 0 && r.leads() && r.config.isLearner(to) { // it begins by this, and ends the voter on its drive
			if old := r.config.voterOn(r.config.members[to]); old != 0 && !l.look(r).majorityWithout(old, true) {
				return
			}
		}
		if number := decodeQuestion(m.GetContext()); number != 0 && r.questions != nil {
			r.questions.note(number)
		}
	case pb.MsgHeartbeatResp:
		if len(m.GetContext()) == 0 { // else a read waits for it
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
