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
)

var (
	errRefused = kind.New(kind.Conflict, "another change of the group's members is under way")
	errNoMove  = errors.New("replica: neither drive holds a replica of the group")
)

// moveStall is how long a move may get no further before others have their turn: time for a few attempts at a snapshot.
const moveStall = 5 * transferStall

// MoveReplica gives the place of a group's replica on one drive to another drive; both may be the
// same one, if its replica is lost. The new replica joins as a learner under a raft ID of its own,
// catches up, and takes the place in one joint change of configuration. It returns when the old one
// is out. Interrupted, by ctx, a crash or another leader, it is to be called again, wherever the group
// is led by then, and goes on where it stood: with the learner that is on the drive already. Learners on
// other drives are removed. It works at the host that leads the group: kind.NotLeader says that another
// one does by now. It takes any time while the new replica gets further, and fails after moveStall otherwise.
func (h *Host) MoveReplica(ctx context.Context, group uint32, from, to id.Drive) error {
	if int(group) >= len(h.groups) {
		return fmt.Errorf("replica: no group %d", group)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(moveStall, func() { cancel(errStalled) })
	defer watchdog.Stop()
	g := &h.groups[group]
	select { // one move of a group at a time
	case g.moving <- struct{}{}:
		defer func() { <-g.moving }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	h.distrustLearners(group)
	var furthest uint64 // a snapshot that begins again and again is no progress
	err := h.settleBy(ctx, group, func(v *groupView) (bool, error) {
		if v.progress > furthest {
			furthest = v.progress
			watchdog.Reset(moveStall)
		}
		return h.moveStep(ctx, v, from, to)
	})
	if err != nil {
		return err
	}
	return h.settleBy(ctx, group, func(v *groupView) (bool, error) { return v.informed, nil })
}

// settleBy looks at a group and takes a step, a tick apart, until the last is done, or one cannot be done here.
func (h *Host) settleBy(ctx context.Context, group uint32, step func(*groupView) (done bool, err error)) error {
	for poll := time.Tick(tick); ; {
		done := false
		v, err := h.lookAt(ctx, group)
		if err == nil {
			done, err = step(v)
		}
		if done {
			return nil
		}
		if err != nil && (h.ledElsewhere(group) || !kind.Is(err, kind.NotLeader) && !kind.Is(err, kind.Unavailable) && !errors.Is(err, errRefused)) {
			return err
		}
		select {
		case <-poll:
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		case <-h.life.Done():
			return ErrClosed
		}
	}
}

// distrustLearners has learners that are there already show that they have the log, before one gets a vote. What the leader remembers of
// them is not enough: their drives may have been lost since. New learners, and those of a new leader, have to show it anyway.
func (h *Host) distrustLearners(group uint32) {
	h.toLeader(group, func(_ *loop, r *replica) {
		if len(r.config.conf.Learners) > 0 {
			r.unsettled.open, r.unsettled.changed = true, true
		}
	})
}

// moveStep does what comes next in a move.
func (h *Host) moveStep(ctx context.Context, v *groupView, from, to id.Drive) (done bool, err error) {
	group, c := v.Group, v.config
	if c.joint() {
		return false, nil // raft leaves the joint configuration by itself
	}
	for _, learner := range c.conf.Learners {
		if c.members[learner] != to || v.member(learner).Lost || to == v.Leader { // left over from another move, dead, or unable to begin
			return false, h.proposeConfig(ctx, group, change(pb.ConfChangeRemoveNode, learner), nil)
		}
	}
	old := c.voterOn(from)
	if m := v.member(old); from == to && m.Active && !m.Lost {
		return true, nil
	}
	learner := c.learnerOn(to)
	_, begun := v.heard[learner]
	switch {
	case c.voterOn(to) != 0 && from != to: // a learner there is to take its place
		if old == 0 {
			return true, nil
		}
		return false, fmt.Errorf("replica: drive %s has a replica of group %d already", to, group)
	case old == 0:
		return false, errNoMove
	case v.LeaderRaftID == old && len(v.givenUp) > 0: // nobody else would be elected
		return false, kind.New(kind.Conflict, "group %d keeps its leader until the replicas that were given up are rebuilt", group)
	case !begun && from == to && !v.majorityWithout(old, false): // the new replica ends the old one when it begins, long before it votes
		return false, kind.New(kind.Conflict, "group %d has no majority while its replica on drive %s is made anew", group, from)
	case learner == 0 && from == to && !v.majorityWithout(old, true):
		return false, nil
	case learner == 0 && v.LeaderRaftID == old && len(c.conf.Voters) > 1:
		// First, while the group is whole: should the new leader be elsewhere, it is its host that moves
		// the replica, from the beginning.
		h.askToGo(group)
		return false, nil
	case learner == 0:
		if h.loopOf(to) == nil && h.cfg.Transport == nil {
			return false, fmt.Errorf("replica: no drive %s here", to)
		}
		return false, h.proposeConfig(ctx, group, change(pb.ConfChangeAddLearnerNode, c.next), encodeAdded(c.next, to))
	case !v.caughtUp(learner) || v.member(learner).Uninformed:
		return false, nil
	case v.LeaderRaftID == old && len(c.conf.Voters) > 1:
		h.askToGo(group)
		return false, nil
	}
	changes := append(change(pb.ConfChangeAddNode, learner), change(pb.ConfChangeRemoveNode, old)...)
	return false, h.proposeConfig(ctx, group, changes, nil)
}

func change(t pb.ConfChangeType, raftID uint64) []*pb.ConfChangeSingle {
	return []*pb.ConfChangeSingle{{Type: t.Enum(), NodeId: new(raftID)}}
}

// newChange is the proposal of a change of members; added is from encodeAdded, or nil.
func newChange(group uint32, changes []*pb.ConfChangeSingle, added []byte) *proposal {
	p := newProposal(group, nil)
	p.conf = &pb.ConfChangeV2{Transition: pb.ConfChangeTransitionAuto.Enum(), Changes: changes, Context: added}
	return p
}

func (c *groupConfig) voterOn(d id.Drive) uint64   { return c.on(d, c.conf.Voters) }
func (c *groupConfig) learnerOn(d id.Drive) uint64 { return c.on(d, c.conf.Learners) }

// on is the first of some raft IDs that is on a drive, or 0.
func (c *groupConfig) on(d id.Drive, raftIDs []uint64) uint64 {
	for _, raftID := range raftIDs {
		if c.members[raftID] == d {
			return raftID
		}
	}
	return 0
}

// proposeConfig has a change of configuration committed and applied at the leader.
func (h *Host) proposeConfig(ctx context.Context, group uint32, changes []*pb.ConfChangeSingle, added []byte) error {
	lead := h.leader(group)
	if lead == nil {
		return ErrNotLeader
	}
	p := newChange(group, changes, added)
	// A leader that replaces itself is the only voter. It transfers leadership inside the joint
	// configuration, so Raft must not leave that automatically; see settleMembers.
	if slices.ContainsFunc(changes, func(c *pb.ConfChangeSingle) bool { return c.GetNodeId() == lead.r.id }) {
		p.conf.Transition = pb.ConfChangeTransitionJointExplicit.Enum()
	}
	if !lead.l.in.call(func(l *loop) { l.proposeChange(p) }) {
		return ErrNotLeader
	}
	select {
	case o := <-p.done:
		if o.err == nil && o.result == nil {
			return errRefused
		}
		return o.err
	case <-lead.l.stopped: // it may not have seen it
		return ErrReadLost
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ledElsewhere reports whether, as far as is known here, a drive of another process leads the group.
func (h *Host) ledElsewhere(group uint32) bool {
	drive, ok := h.LeaderHint(group)
	return ok && h.loopOf(drive) == nil && h.cfg.Transport != nil
}

// proposeChange proposes a change by itself. Raft puts an empty entry in the place of one that it
// does not allow now; that answers the proposal.
func (l *loop) proposeChange(p *proposal) {
	l.drain()
	r := l.replicas[p.group]
	if r == nil || !r.leads() {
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
	r.unplaced = append(r.unplaced, p)
	l.touch(r)
	l.drain()
	if i := slices.Index(r.unplaced, p); i >= 0 {
		r.unplaced = slices.Delete(r.unplaced, i, i+1)
		p.fail(errRefused)
	}
}
