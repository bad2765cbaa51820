package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
)

// removalApprovalTicks is how long a leader treats a drive as absent after approving its removal.
// This covers the time until the leader would detect the removal itself.
const removalApprovalTicks = 50

// CheckRemovable returns an error if the group might lose its quorum without the replica on drive.
// The decision is made by the group's leader, which may be remote. The leader approves one drive at
// a time.
//
// An error of kind NotLeader means that no leader could be reached. It can also mean that a later
// call for the same group and drive received the leader's reply.
func (h *Host) CheckRemovable(ctx context.Context, group uint32, drive id.Drive) error {
	if int(group) >= len(h.groups) {
		return fmt.Errorf("replica: group %d does not exist", group)
	}
	if !h.IsLeader(group) {
		return h.checkRemovableRemote(ctx, group, drive)
	}
	var reason string
	if !h.runOnLeader(ctx, group, func(l *loop, r *replica) { reason = l.approveRemoval(r, drive) }) {
		return ErrNotLeader
	}
	return removalError(reason)
}

func removalError(reason string) error {
	if reason == "" {
		return nil
	}
	return kind.New(kind.Conflict, "%s", reason)
}

// checkRemovableRemote sends the removal check to a remote leader through a local follower.
func (h *Host) checkRemovableRemote(ctx context.Context, group uint32, drive id.Drive) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Duration(h.cfg.ElectionTicks)*tickInterval)
	defer cancel()
	for _, l := range h.allLoops() {
		reply := make(chan string, 1)
		if sent, _ := runOnLoop(ctx, l, func(l *loop) bool { return l.sendRemovalCheck(group, drive, reply) }); !sent {
			continue
		}
		select {
		case reason := <-reply:
			return removalError(reason)
		case <-l.stopped:
		case <-ctx.Done():
			return ErrNotLeader
		}
	}
	if h.driveLoop(drive) != nil && h.driveError(drive) == nil && !h.hasReplica(group) {
		return nil // the drive is healthy and has no replica of the group
	}
	return ErrNotLeader
}

// sendRemovalCheck sends a RemovalCheckRequest to the group's leader. It returns false if this
// drive has no follower in the group, or if the follower knows no leader.
func (l *loop) sendRemovalCheck(group uint32, target id.Drive, reply chan<- string) bool {
	r := l.replicas[group]
	if r == nil || r.isLeader() {
		return false
	}
	drive, ok := r.memberDrive(r.lead)
	if ok {
		if r.removalReplies == nil {
			r.removalReplies = map[id.Drive]chan<- string{}
		}
		r.removalReplies[target] = reply
		l.send(Message{Group: group, From: l.drive.ID, To: drive, Control: &Control{Kind: RemovalCheckRequest, From: r.id, To: r.lead, Drive: target}})
	}
	return ok
}

func (l *loop) onRemovalCheck(r *replica, m *Message) {
	if r.isLeader() {
		c := &Control{Kind: RemovalCheckReply, From: r.id, To: m.Control.From, Drive: m.Control.Drive, Reason: l.approveRemoval(r, m.Control.Drive)}
		l.send(Message{Group: r.group, From: l.drive.ID, To: m.From, Control: c})
	}
}

// approveRemoval decides whether drive can be removed. It returns "" and records the approval, or
// else returns the reason for the refusal. r must be the leader.
func (l *loop) approveRemoval(r *replica, drive id.Drive) string {
	v := l.leaderView(r)
	member := false
	for _, voters := range [][]uint64{r.config.Conf.Voters, r.config.Conf.VotersOutgoing} {
		ready, here := 0, false
		for _, raftID := range voters {
			if m := v.member(raftID); m.Drive == drive {
				here = true
			} else if m.Ready() {
				ready++
			}
		}
		// A sole voter can never be spared, but a standby can refill it after a short outage.
		refillable := len(voters) == 1 && slices.ContainsFunc(v.Members, func(m raftgroup.MemberStatus) bool { return m.IsCaughtUpStandby() })
		if member = member || here; here && ready <= len(voters)/2 && !refillable {
			return fmt.Sprintf("group %d has only %d of %d replicas healthy on other drives, and needs more than half", r.group, ready, len(voters))
		}
	}
	if !member {
		return ""
	}
	// The previous leader may have approved its own removal and then transferred leadership. Such a
	// drive appears healthy until it stops.
	if l.cfg.Transport != nil && l.tick-r.leaderSince < removalApprovalTicks {
		return fmt.Sprintf("group %d has a new leader, which does not yet know which drive removals the previous leader approved", r.group)
	}
	r.removalApproved[drive] = l.tick + removalApprovalTicks
	return ""
}
