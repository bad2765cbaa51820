package replica

import "holdfast/internal/id"

// Control is a message between the replicas of a group that is not part of the Raft protocol.
// Control messages never change the replicated state, so losing one only causes a delay.
type Control struct {
	Kind ControlKind
	// From and To are raft IDs.
	From, To uint64
	// Drive is the subject of a RemovalCheckRequest or RemovalCheckReply.
	Drive id.Drive
	// Reason, in a RemovalCheckReply, explains why the group needs the replica on Drive. It is
	// empty if the replica can be removed.
	Reason string
}

// ControlKind is the type of a Control message.
type ControlKind uint8

const (
	// LeadershipOffer offers to take over leadership from a leader whose node responds slowly.
	LeadershipOffer ControlKind = iota + 1
	// LeadershipDecline asks the leader not to transfer leadership to the sender, which has a slow
	// disk or has just recovered from a crash.
	LeadershipDecline
	// ReplicaLost reports that the sender's log or state is lost or invalid. The sender must be
	// replaced by a replica with a new raft ID.
	ReplicaLost
	// RemovalCheckRequest asks the leader whether the group would keep its quorum without the
	// replica on Drive.
	SpareRequest
	// RemovalCheckReply is the response to a RemovalCheckRequest.
	SpareReply
	// StateRequest requests a snapshot for a replica that has lost its state; see refill.go. The
	// leader acknowledges it with a StateRequest of its own.
	StateRequest
)

const (
	// reportTTLTicks is how long a replica's report remains valid on the leader. The replica
	// repeats it every maintenanceTicks.
	reportTicks = 3 * trimTicks
	// declineTTLTicks is how long a LeadershipDecline remains valid. Release 0.2.0 repeats it only
	// every 100 ticks.
	declinedTicks = 200
)

// onControl handles a control message. It drops the message if the recipient is not on this drive.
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

// onLeadershipDecline records that a drive should not lead any group, and redirects pending
// leadership transfers to that drive.
func (l *loop) onDecline(drive id.Drive) {
	repeated := l.declined[drive]+2*trimTicks > l.tick+declinedTicks // a longer gap between two declines means a new crash
	if l.declined[drive] = l.tick + declinedTicks; repeated {
		return
	}
	l.crashed[drive] = l.tick + hesitateTicks
	for _, r := range l.replicas {
		if to, handed := r.driveOf(r.node.BasicStatus().LeadTransferee); handed && to == drive {
			r.node.TransferLeader(r.id) // aborts the pending transfer
			l.chooseLeader(r, "")
		}
	}
}

// reportToLeader sends the group's leader, if known, a control message for each abnormal condition
// of r.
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
	// repeated during the transfer, so that the leader does not consider r healthy too early
	tell(r.stateless, StateRequest)
	tell(r.senseless() || r.stateless && l.tick-r.since >= refillTicks, ReplicaLost)
	tell(l.slow[drive] && r.config.isVoter(r.id) && !l.leaves(l.drive.ID) && !l.cautious(), LeadershipOffer)
}
