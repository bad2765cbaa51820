package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
)

var (
	errConfChangePending = kind.New(kind.Conflict, "another membership change is in progress for the group")
	errNoReplicaToMove   = errors.New("replica: group has no replica on the source or destination drive")
)

// moveStallTimeout is how long a move may go without progress before it fails, so that other moves
// can run. The timeout is long enough for several snapshot attempts.
const moveStallTimeout = 5 * transferStallTimeout

// MoveReplica moves a group's replica from one drive to another. If the replica is lost, the source
// and the target may be the same drive. The new replica joins as a learner with a new raft ID,
// catches up, and replaces the old replica in a single joint configuration change. MoveReplica
// returns when the old replica has been removed.
//
// MoveReplica must be called on the leader's host. It returns an error of kind NotLeader if
// leadership passes to another host. If the move is interrupted by cancellation, a crash or a
// leader change, call MoveReplica again on the current leader. The new call resumes with the
// existing learner on the target drive, and removes learners on other drives. If the target drive
// has a standby, the standby becomes the new replica. Other standbys are not affected.
//
// There is no overall time limit, but the move fails after moveStallTimeout without progress.
func (h *Host) MoveReplica(ctx context.Context, group uint32, from, to id.Drive) error {
	return h.changeMembership(ctx, group, func(ctx context.Context, v *groupView) (bool, error) { return h.moveStep(ctx, v, from, to) })
}

// CancelMove removes the learners that interrupted moves have left in a group. It never removes a
// voter or a standby. Like MoveReplica, it must be called on the leader's host.
func (h *Host) CancelMove(ctx context.Context, group uint32) error {
	return h.changeMembership(ctx, group, func(_ context.Context, v *groupView) (bool, error) {
		learners := v.config.TransientLearners()
		if len(learners) > 0 {
			h.proposeRoleChange(v, pb.ConfChangeRemoveNode, learners[0], nil, NoRole)
		}
		return len(learners) == 0, nil
	})
}

// changeMembership calls step until it reports that a membership change is complete, and then waits
// until a quorum knows of the change. It runs only one change per group at a time.
func (h *Host) changeMembership(ctx context.Context, group uint32, step func(context.Context, *groupView) (done bool, err error)) error {
	if int(group) >= len(h.groups) {
		return fmt.Errorf("replica: group %d does not exist", group)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(moveStallTimeout, func() { cancel(errStalled) })
	defer watchdog.Stop()
	g := &h.groups[group]
	select { // allow only one move per group at a time
	case g.moving <- struct{}{}:
		defer func() { <-g.moving }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	h.recheckLearners(group)
	var furthest uint64 // high-water mark, so that a restarted snapshot does not count as progress
	err := h.stepUntilDone(ctx, group, func(v *groupView) (bool, error) {
		if v.progress > furthest {
			furthest = v.progress
			watchdog.Reset(moveStallTimeout)
		}
		return step(ctx, v)
	})
	if err != nil {
		return err
	}
	return h.stepUntilDone(ctx, group, func(v *groupView) (bool, error) { return v.announced, nil })
}

// stepUntilDone calls the step function once per tick with the leader's view of the group. It
// returns when the function reports completion or fails with an error that cannot be retried on
// this host.
func (h *Host) stepUntilDone(ctx context.Context, group uint32, step func(*groupView) (done bool, err error)) error {
	for poll := time.Tick(tickInterval); ; {
		done := false
		v, err := h.fetchGroupView(ctx, group)
		if err == nil {
			done, err = step(v)
		}
		if done {
			return nil
		}
		if err != nil && (h.hasRemoteLeader(group) || !kind.Is(err, kind.NotLeader) && !kind.Is(err, kind.Unavailable) && !errors.Is(err, errConfChangePending)) {
			return err
		}
		select {
		case <-poll:
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		case <-h.ctx.Done():
			return ErrClosed
		}
	}
}

// recheckLearners requires existing learners to acknowledge a new entry before they are promoted.
// The progress that the leader recorded earlier is not enough, because a learner's drive may have
// been lost since then. The same requirement always applies to new learners, and to all learners
// after a leader change.
func (h *Host) recheckLearners(group uint32) {
	h.postToLeader(group, func(_ *loop, r *replica) {
		if len(r.config.Conf.Learners) > 0 {
			r.membership.unannounced, r.membership.changed = true, true
		}
	})
}

// moveStep performs the next step of a move and reports whether the move is complete.
func (h *Host) moveStep(ctx context.Context, v *groupView, from, to id.Drive) (done bool, err error) {
	group, c := v.Group, v.config
	if c.IsJoint() {
		return false, nil // Raft leaves the joint configuration automatically
	}
	for _, learner := range c.Conf.Learners {
		if c.IsStandby(learner) && c.Members[learner] != to {
			continue
		}
		// The learner is left over from another move, is lost, or cannot be created.
		if c.Members[learner] != to || v.member(learner).Lost || to == v.Leader {
			return false, h.commitConfChange(ctx, group, singleChange(pb.ConfChangeRemoveNode, learner), nil)
		}
	}
	old := c.VoterOnDrive(from)
	if m := v.member(old); from == to && m.Active && !m.Lost {
		return true, nil
	}
	learner := c.LearnerOnDrive(to)
	_, started := v.contacts[learner]
	switch {
	case c.VoterOnDrive(to) != 0 && from != to: // the target already has a voter, which the learner would replace
		if old == 0 {
			return true, nil
		}
		return false, fmt.Errorf("replica: drive %s already has a replica of group %d", to, group)
	case old == 0:
		return false, errNoReplicaToMove
	// Creating the new replica would delete the old one long before its replacement could vote.
	case !started && from == to && !v.hasQuorumWithout(old, false):
		return false, kind.New(kind.Conflict, "cannot rebuild a replica of group %d on drive %s: the group would lose its quorum", group, from)
	case learner == 0 && from == to && !v.hasQuorumWithout(old, true):
		return false, nil
	case learner == 0 && v.LeaderRaftID == old && len(c.Conf.Voters) > 1:
		// Transfer leadership first, while the group is still stable. If the new leader is on
		// another host, that host performs the whole move.
		h.requestStepDown(group)
		return false, nil
	case learner == 0:
		if h.driveLoop(to) == nil && h.cfg.Transport == nil {
			return false, fmt.Errorf("replica: drive %s not found on this host", to)
		}
		return false, h.commitConfChange(ctx, group, singleChange(pb.ConfChangeAddLearnerNode, v.nextRaftID), raftgroup.EncodeAddedMember(v.nextRaftID, to))
	case !v.isCaughtUp(learner) || v.member(learner).Uninformed:
		return false, nil
	case v.LeaderRaftID == old && len(c.Conf.Voters) > 1:
		h.requestStepDown(group)
		return false, nil
	}
	changes := append(singleChange(pb.ConfChangeAddNode, learner), singleChange(pb.ConfChangeRemoveNode, old)...)
	return false, h.commitConfChange(ctx, group, changes, nil)
}

func singleChange(changeType pb.ConfChangeType, raftID uint64) []*pb.ConfChangeSingle {
	return []*pb.ConfChangeSingle{{Type: changeType.Enum(), NodeId: new(raftID)}}
}

// newConfProposal returns a proposal for a membership change. addedMember is the result of
// encodeAddedMember, or nil.
func newConfProposal(group uint32, changes []*pb.ConfChangeSingle, addedMember []byte) *proposal {
	p := newProposal(group, nil)
	p.conf = &pb.ConfChangeV2{Transition: pb.ConfChangeTransitionAuto.Enum(), Changes: changes, Context: addedMember}
	return p
}

// commitConfChange proposes a configuration change and waits until the leader has applied it.
func (h *Host) commitConfChange(ctx context.Context, group uint32, changes []*pb.ConfChangeSingle, addedMember []byte) error {
	lead := h.localLeader(group)
	if lead == nil {
		return ErrNotLeader
	}
	p := newConfProposal(group, changes, addedMember)
	// A leader replaces itself only if it is the sole voter. It has to transfer leadership while
	// the group is in the joint configuration, so Raft must not leave that configuration
	// automatically. See finishMembershipChanges.
	if slices.ContainsFunc(changes, func(c *pb.ConfChangeSingle) bool { return c.GetNodeId() == lead.r.id }) {
		p.conf.Transition = pb.ConfChangeTransitionJointExplicit.Enum()
	}
	if !lead.l.in.addCall(func(l *loop) { l.proposeConfChange(p) }) {
		return ErrNotLeader
	}
	select {
	case o := <-p.done:
		if o.err == nil && o.result == nil {
			return errConfChangePending
		}
		return o.err
	case <-lead.l.stopped: // the loop may have exited before it saw the proposal
		return ErrReadLost
	case <-ctx.Done():
		return ctx.Err()
	}
}

// hasRemoteLeader reports whether the last known leader of the group is in another process.
func (h *Host) hasRemoteLeader(group uint32) bool {
	drive, ok := h.LeaderHint(group)
	return ok && h.driveLoop(drive) == nil && h.cfg.Transport != nil
}

// proposeConfChange proposes a configuration change in a separate message. If a change is not
// currently allowed, Raft appends an empty entry instead, and the proposal fails.
func (l *loop) proposeConfChange(p *proposal) {
	l.processDirty()
	r := l.replicas[p.group]
	if r == nil || !r.isLeader() {
		p.fail(ErrNotLeader)
		return
	}
	data, err := proto.Marshal(p.conf)
	if err != nil {
		p.fail(err)
		return
	}
	entry := &pb.Entry{Type: pb.EntryConfChangeV2.Enum(), Data: data}
	if err := r.node.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: new(r.id), Entries: []*pb.Entry{entry}}); err != nil {
		p.fail(ErrOverloaded)
		return
	}
	r.unindexed = append(r.unindexed, p)
	l.markDirty(r)
	l.processDirty()
	if i := slices.Index(r.unindexed, p); i >= 0 {
		r.unindexed = slices.Delete(r.unindexed, i, i+1)
		p.fail(errConfChangePending)
	}
}
