package replica

import (
	"holdfast/internal/id"
	"holdfast/meta/history"
)

// Control is a message that the replicas of a group exchange outside the Raft protocol. Control
// messages never change the replicated state, so a lost message only causes a delay.
type Control struct {
	Kind ControlKind
	// From and To are raft IDs.
	From, To uint64
	// Drive is the drive to be removed. It is set in a RemovalCheckRequest and a RemovalCheckReply.
	Drive id.Drive
	// Reason, in a RemovalCheckReply, explains why the group needs the replica on Drive. It is
	// empty if the replica can be removed.
	Reason string
	// Index and Term, in a StateOffer, identify the last entry that the sender has applied. In a
	// ReplicaLost, Index is the highest raft ID that the drive rejects, which another history may have used.
	Index, Term uint64
	// Claim is set in a ClaimRequest and a ClaimReport, which are addressed to a drive and have no raft IDs.
	Claim *history.Claim
}

// ControlKind is the type of a Control message.
type ControlKind uint8

const (
	// LeadershipOffer offers to take over leadership from a leader whose node responds slowly.
	LeadershipOffer ControlKind = iota + 1
	// LeadershipDecline asks the leader not to transfer leadership to the sender. A replica sends
	// it if its disk is slow or if it has just recovered from a crash.
	LeadershipDecline
	// ReplicaLost reports that the sender's log or state is lost or invalid. The sender must be
	// replaced by a replica with a new raft ID.
	ReplicaLost
	// RemovalCheckRequest asks the leader whether the group would keep its quorum without the
	// replica on Drive.
	RemovalCheckRequest
	// RemovalCheckReply is the response to a RemovalCheckRequest.
	RemovalCheckReply
	// StateRequest requests a snapshot for a replica that has lost its state; see refill.go. The
	// leader acknowledges the request by sending a StateRequest back.
	StateRequest
	// StateOffer offers the state of a standby to a voter, which may respond with a StateRequest.
	StateOffer
	// ClaimReport presents the sender's history; see admission.go. ClaimRequest also requests a
	// ClaimReport in return.
	ClaimReport
	ClaimRequest
)

const (
	// reportTTLTicks is how long the leader considers a replica's status report valid. The replica
	// repeats the report every maintenanceTicks.
	reportTTLTicks = 3 * maintenanceTicks
	// declineTTLTicks is how long a LeadershipDecline remains valid. It is long because release
	// 0.2.0 repeats the message only every 100 ticks.
	declineTTLTicks = 200
)

// onControl handles a control message. It drops the message if the recipient is not on this drive.
func (l *loop) onControl(m *Message) {
	c, r := m.Control, l.replicas[m.Group]
	if r == nil || r.id != c.To {
		return
	}
	switch c.Kind {
	case ReplicaLost:
		r.onReplicaLost(m)
	case RemovalCheckRequest:
		l.onRemovalCheck(r, m)
	case RemovalCheckReply:
		trySend(r.removalReplies[c.Drive], c.Reason)
	case LeadershipOffer:
		if l.recordContact(r, c.From, m.From) {
			l.onLeadershipOffer(r)
		}
	case StateOffer:
		l.onStateOffer(r, m)
	case StateRequest:
		if l.recordContact(r, c.From, m.From) {
			l.onStateRequest(r, c.From)
		}
	case LeadershipDecline:
		if l.recordContact(r, c.From, m.From) {
			l.onLeadershipDecline(m.From)
		}
	}
}

// onLeadershipDecline records that a drive should not lead any group. Pending leadership transfers
// to that drive are aborted, and another target is chosen.
func (l *loop) onLeadershipDecline(drive id.Drive) {
	repeated := l.declined[drive]+2*maintenanceTicks > l.tick+declineTTLTicks // a longer gap between two declines means a new crash
	if l.declined[drive] = l.tick + declineTTLTicks; repeated {
		// If the drive still declines after the vote delay has ended, its disk is slow.
		if l.tick > l.crashed[drive] && l.tick <= l.crashed[drive]+reportTTLTicks {
			l.slowness.StartEpisode(l.tick)
		}
		return
	}
	l.crashed[drive] = l.tick + crashGraceTicks
	for _, r := range l.replicas {
		if to, transferring := r.memberDrive(r.node.BasicStatus().LeadTransferee); transferring && to == drive {
			r.node.TransferLeader(r.id) // aborts the pending transfer
			l.maybeTransferLeadership(r, "")
		}
	}
}

// reportToLeader sends one control message to the group's leader for each problem that r currently
// has. It does nothing if the leader is unknown.
func (l *loop) reportToLeader(r *replica) {
	drive, led := r.memberDrive(r.lead)
	if !led || r.isLeader() || r.refilling {
		r.refillWaitTick = l.tick
		return
	}
	sendIf := func(is bool, kind ControlKind) {
		if is {
			l.send(Message{Group: r.group, From: l.drive.ID, To: drive, Control: &Control{Kind: kind, From: r.id, To: r.lead}})
		}
	}
	sendIf(l.inVoteDelay() || l.tick < l.declined[l.drive.ID], LeadershipDecline)
	// Repeat the request during the snapshot transfer, so that the leader does not consider r
	// healthy too early.
	sendIf(r.stateLost, StateRequest)
	sendIf(r.hasInvalidState() || r.stateLost && l.tick-r.refillWaitTick >= refillTimeoutTicks, ReplicaLost)
	sendIf(l.slowness.Peers[drive].Confirmed && r.config.IsVoter(r.id) && !l.isDraining(l.drive.ID) && !l.isFallback(l.drive.ID) && !l.inVoteDelay(), LeadershipOffer)
}
