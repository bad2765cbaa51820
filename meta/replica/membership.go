package replica

import (
	"context"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/telemetry"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
)

const (
	// jointTimeoutTicks is how long a leader waits for Raft to leave a joint configuration
	// automatically. The timeout is needed because Raft proposes this change only when it applies
	// an entry. If a leadership transfer drops the proposal and the group is idle, Raft never
	// retries.
	jointTimeoutTicks = 10
	// learnerTimeoutTicks is how long a learner is kept while no move is running. It is longer than
	// the time it takes to retry an interrupted MoveReplica.
	learnerTimeoutTicks = 300
)

// membershipState is a leader's record of membership changes in progress.
type membershipState struct {
	// joint is the tick at which the group was first seen in a joint configuration. learner is the
	// tick at which it was first seen with a learner. Each is 0 while its condition does not hold.
	joint, learner uint64
	// unannounced is true until the leader has confirmed that a quorum of voters knows that the
	// current configuration is committed.
	unannounced bool
	changed     bool // whether the membership changed since the last check
	// announceIndex is the index of the first entry appended after the change was committed. A
	// follower that has this entry knows of the change.
	announceIndex uint64
}

// onMembershipChange schedules the announcement of a new configuration, and queues notifications
// for the removed members.
func (r *replica) onMembershipChange(old *raftgroup.Config) {
	r.membership.unannounced, r.membership.changed = true, true
	for raftID, drive := range old.Members {
		if !r.config.IsMember(raftID) {
			r.queueRemovalNotice(raftID, drive)
		}
	}
}

// queueRemovalNotice queues a notification for a removed replica. The leader sends it as soon as
// the replica can safely delete itself.
func (r *replica) queueRemovalNotice(raftID uint64, drive id.Drive) {
	if r.isLeader() {
		r.pendingRemovals[raftID] = drive
	}
}

// announceMembership ensures that a quorum of voters learns that the current configuration is
// committed. Otherwise, if the leader failed, voters with the old configuration could need votes
// from removed members. The leader therefore appends an entry, which carries the commit index to
// the voters. Once a quorum has that entry, the leader notifies the removed members, which then
// delete themselves.
func (l *loop) announceMembership(r *replica) {
	state := &r.membership
	if !r.isLeader() || !state.unannounced && len(r.pendingRemovals) == 0 {
		return
	}
	if state.changed {
		l.processDirty() // make sure that r.st has all entries appended so far
		state.changed, state.announceIndex = false, r.st.Last()+1
	}
	if r.config.IsJoint() || !r.isLeader() {
		return
	}
	if r.st.Last() < state.announceIndex {
		_ = l.proposeEmptyEntry(r)
		return
	}
	progress := r.node.Status().Progress
	if !raftgroup.IsQuorum(r.config.Conf.Voters, func(voter uint64) bool { return progress[voter].Match >= state.announceIndex }) {
		return
	}
	state.unannounced = false
	for raftID, drive := range r.pendingRemovals {
		if history.IsRandomTerm(r.hard.Term) {
			l.sendClaim(r.group, drive, ClaimReport)
		}
		// The other survivors of a recovery hold the only other copies until the group has grown.
		if len(r.config.Conf.Voters)+len(r.config.Standbys) == 1 && (slices.Contains(r.history.LastRecovery().Survivors, drive) || slices.Contains(r.oldSurvivors, drive)) {
			continue
		}
		l.send(Message{Group: r.group, From: l.drive.ID, To: drive, Gone: raftID, Generation: history.Generation(r.hard.Term)})
	}
	clear(r.pendingRemovals) // if a notification is lost, the isolated replica check triggers another
}

// finishMembershipChanges makes a leader complete or clean up interrupted membership changes.
func (l *loop) finishMembershipChanges(r *replica) {
	if !r.isLeader() {
		return
	}
	now, since := l.tick, &r.membership
	switch {
	case !r.config.IsJoint():
		since.joint = 0
	case since.joint == 0:
		since.joint = now
	case now-since.joint >= jointTimeoutTicks:
		since.joint = now
		if r.config.Conf.GetAutoLeave() || slices.Contains(r.config.Conf.Voters, r.id) {
			l.proposeLeaveJoint(r)
		} else {
			// Let the next leader complete the change. If this leader removed itself and its
			// successor missed the commit, neither replica could win an election.
			l.maybeTransferLeadership(r, "replica is being moved")
		}
	}
	switch learners := r.config.TransientLearners(); {
	case len(learners) == 0:
		since.learner = 0
	case since.learner == 0 || len(l.host.groups[r.group].moving) > 0:
		since.learner = now
	case now-since.learner >= learnerTimeoutTicks:
		since.learner = now
		learner := learners[0]
		l.cfg.Logger.Warn("removing unused learner", "group", r.group, "raft_id", learner, "drive", r.config.Members[learner])
		l.proposeConfChange(newConfProposal(r.group, singleChange(pb.ConfChangeRemoveNode, learner), nil))
	}
}

// proposeLeaveJoint proposes to leave the joint configuration, as Raft does automatically. Raft
// ignores the proposal while another change is pending.
func (l *loop) proposeLeaveJoint(r *replica) {
	l.cfg.Logger.Log(context.Background(), telemetry.LevelDetail, "leaving a joint configuration", "drive", l.drive.ID, "group", r.group)
	_ = r.node.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(r.id), Entries: []*pb.Entry{{Type: pb.EntryConfChangeV2.Enum()}}})
	l.markDirty(r)
}
