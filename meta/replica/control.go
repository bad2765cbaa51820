package replica

import "holdfast/internal/id"

// Control is what replicas of a group tell each other besides Raft. None of it changes what the group stores: a message that
// is lost costs time.
type Control struct {
	Kind ControlKind
	// From and To are raft IDs.
	From, To uint64
	// Drive that SpareRequest and SpareReply are about.
	Drive id.Drive
	// Reason in a SpareReply is why the group needs the replica on Drive; "" if it does not.
	Reason string
}

// ControlKind is the meaning of a Control.
type ControlKind uint8

const (
	// LeadershipOffer: From would lead instead of To, whose node answers late.
	LeadershipOffer ControlKind = iota + 1
	// LeadershipDecline: From must not be made the leader, because its disk is slow, or it has just crashed.
	LeadershipDecline
	// ReplicaLost: From has lost its log or its state, or the state makes no sense. It needs a successor with another raft ID.
	ReplicaLost
	// SpareRequest asks the leader whether the group keeps its majority without the replica on Drive.
	SpareRequest
	// SpareReply answers a SpareRequest.
	SpareReply
	// StateRequest: From needs the state of another; see refill.go. The leader answers with the same.
	StateRequest
)

const (
	// reportTicks is for how long a leader believes what a replica says of itself; it says so again every trimTicks.
	reportTicks = 3 * trimTicks
	// declinedTicks is for how long it believes that a replica must not lead: 0.2.0 says so every 100 ticks.
	declinedTicks = 200
)

// onControl takes a control message. One for a replica that is not here is dropped.
func (l *loop) onControl(m *Message) {
	c, r := m.Control, l.replicas[m.Group]
	if r == nil || r.id != c.To {
		return
	}
	switch c.Kind {
	case ReplicaLost:
		r.onLost(m)
	case SpareRequest:
		l.onSpareRequest(r, m)
	case SpareReply:
		trySend(r.sparing[c.Drive], c.Reason)
	case LeadershipOffer:
		if l.hearsMember(r, c.From, m.From) {
			l.onOffer(r)
		}
	case StateRequest:
		if l.hearsMember(r, c.From, m.From) {
			l.onStateRequest(r, c.From)
		}
	case LeadershipDecline:
		if l.hearsMember(r, c.From, m.From) {
			l.onDecline(m.From)
		}
	}
}

// onDecline notes that a drive wants to lead nothing. Hand-overs that began before this was known are chosen again.
func (l *loop) onDecline(drive id.Drive) {
	repeated := l.declined[drive]+2*trimTicks > l.tick+declinedTicks // a longer gap between two declines means a new crash
	if l.declined[drive] = l.tick + declinedTicks; repeated {
		return
	}
	l.crashed[drive] = l.tick + hesitateTicks
	for _, r := range l.replicas {
		if to, handed := r.driveOf(r.node.BasicStatus().LeadTransferee); handed && to == drive {
			r.node.TransferLeader(r.id) // ends the hand-over
			l.chooseLeader(r, "")
		}
	}
}

// tellLeader tells the leader of a group, if that is known, what is special about the replica here.
func (l *loop) tellLeader(r *replica) {
	drive, led := r.driveOf(r.lead)
	if !led || r.leads() || r.refilling {
		r.since = l.tick
		return
	}
	tell := func(is bool, kind ControlKind) {
		if is {
			l.out.add(Message{Group: r.group, From: l.drive.ID, To: drive, Control: &Control{Kind: kind, From: r.id, To: r.lead}})
		}
	}
	tell(l.cautious() || l.tick < l.declined[l.drive.ID], LeadershipDecline)
	tell(r.stateless, StateRequest) // also while the state is on its way: the replica is not well until it is here
	tell(r.senseless() || r.stateless && l.tick-r.since >= refillTicks, ReplicaLost)
	tell(l.slow[drive] && r.config.isVoter(r.id) && !l.leaves(l.drive.ID) && !l.cautious(), LeadershipOffer)
}
