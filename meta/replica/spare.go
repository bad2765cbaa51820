package replica

import (
	"context"
	"fmt"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// removalApprovalTicks is how long a leader treats a drive as absent after approving its removal.
// This covers the time until the leader would detect the removal itself.
const spareTicks = 50

// CheckRemovable returns an error if the group might lose its quorum without the replica on drive.
// The leader, local or remote, makes the decision and approves drives one at a time. An error of
// kind NotLeader means that no leader could be reached, or that a later call for the same group and
// drive received the reply.
func (h *Host) Spare(ctx context.Context, group uint32, drive id.Drive) error {
	if int(group) >= len(h.groups) {
		return fmt.Errorf("replica: group %d does not exist", group)
	}
	if !h.Leads(group) {
		return h.askSpare(ctx, group, drive)
	}
	var why string
	if !h.onLeader(ctx, group, func(l *loop, r *replica) { why = l.spare(r, drive) }) {
		return ErrNotLeader
	}
	return refusedSpare(why)
}

func refusedSpare(why string) error {
	if why == "" {
		return nil
	}
	return kind.New(kind.Conflict, "%s", why)
}

// checkRemovableRemote sends the removal check to a remote leader through a local follower.
func (h *Host) askSpare(ctx context.Context, group uint32, drive id.Drive) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Duration(h.cfg.ElectionTicks)*tick)
	defer cancel()
	for _, l := range h.here() {
		answer := make(chan string, 1)
		if asked, _ := onLoop(ctx, l, func(l *loop) bool { return l.askSpare(group, drive, answer) }); !asked {
			continue
		}
		select {
		case why := <-answer:
			return refusedSpare(why)
		case <-l.stopped:
		case <-ctx.Done():
			return ErrNotLeader
		}
	}
	if h.loopOf(drive) != nil && h.endedWith(drive) == nil && !h.hosts(group) {
		return nil // the drive is healthy and has no replica of the group
	}
	return ErrNotLeader
}

// sendRemovalCheck sends a RemovalCheckRequest to the leader. It returns false if the drive has no
// follower of the group with a known leader.
func (l *loop) askSpare(group uint32, about id.Drive, answer chan<- string) bool {
	r := l.replicas[group]
	if r == nil || r.leads() {
		return false
	}
	drive, ok := r.driveOf(r.lead)
	if ok {
		if r.sparing == nil {
			r.sparing = map[id.Drive]chan<- string{}
		}
		r.sparing[about] = answer
		l.out.add(Message{Group: group, From: l.drive.ID, To: drive, Control: &Control{Kind: SpareRequest, From: r.id, To: r.lead, Drive: about}})
	}
	return ok
}

func (l *loop) onSpareRequest(r *replica, m *Message) {
	if r.leads() {
		c := &Control{Kind: SpareReply, From: r.id, To: m.Control.From, Drive: m.Control.Drive, Reason: l.spare(r, m.Control.Drive)}
		l.out.add(Message{Group: r.group, From: l.drive.ID, To: m.From, Control: c})
	}
}

// approveRemoval decides on the leader whether drive can be removed. It returns "" if so, and
// otherwise the reason why not.
func (l *loop) spare(r *replica, drive id.Drive) string {
	v := l.look(r)
	member := false
	for _, voters := range [][]uint64{r.config.conf.Voters, r.config.conf.VotersOutgoing} {
		well, here := 0, false
		for _, raftID := range voters {
			if m := v.member(raftID); m.Drive == drive {
				here = true
			} else if m.Well() {
				well++
			}
		}
		if member = member || here; here && well <= len(voters)/2 {
			return fmt.Sprintf("group %d has only %d of %d replicas healthy on other drives, and needs more than half", r.group, well, len(voters))
		}
	}
	if !member {
		return ""
	}
	// The previous leader may have approved its own removal and then transferred leadership. Such a
	// drive appears healthy until it stops.
	if l.cfg.Transport != nil && l.tick-r.ledFrom < spareTicks {
		return fmt.Sprintf("group %d has a new leader, which does not yet know which drive removals the previous leader approved", r.group)
	}
	r.spared[drive] = l.tick + spareTicks
	return ""
}
