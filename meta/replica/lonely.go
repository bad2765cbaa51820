package replica

import (
	"context"

	"holdfast/internal/id"
)

// IsolatedReplica identifies a local replica that has had no contact with a leader for some time.
// It may have been removed from its group while it was offline. It cannot rely on the members it
// knows to tell, because they may have been removed too, or may not be the leader.
type Lonely struct {
	Group  uint32
	RaftID uint64
	Drive  id.Drive
}

// IsolatedReplicas returns the local replicas that have had no contact with a leader for three
// election timeouts. Pass each to NotifyIfRemoved on its leader's host.
func (h *Host) Lonely(ctx context.Context) []Lonely {
	var out []Lonely
	for _, l := range h.here() {
		some, _ := onLoop(ctx, l, (*loop).lonely)
		out = append(out, some...)
	}
	return out
}

// NotifyIfRemoved checks whether a replica has been removed from its group. If so, the leader
// notifies the replica as soon as it is safe to drop. It must be called on the leader's host.
func (h *Host) Dismiss(ctx context.Context, who Lonely) error {
	if !h.onLeader(ctx, who.Group, who.dismiss) {
		return ErrNotLeader
	}
	return nil
}

func (l *loop) lonely() []Lonely {
	var out []Lonely
	for _, r := range l.replicas {
		if !r.leads() && l.tick-r.heardLeader >= 3*uint64(l.cfg.ElectionTicks) {
			out = append(out, Lonely{r.group, r.id, l.drive.ID})
		}
	}
	return out
}

// checkIsolatedReplicas reports the drive's isolated replicas to local leaders. The caller of
// Host.IsolatedReplicas is responsible for remote leaders.
func (l *loop) askWhetherGone() {
	for _, who := range l.lonely() {
		l.host.toLeader(who.Group, who.dismiss)
	}
}

// notifyIfRemoved queues a removal notification if ir is no longer a member. It runs on the loop of
// the leader r.
func (who Lonely) dismiss(_ *loop, r *replica) {
	if r.config.gone(who.RaftID) {
		r.removed(who.RaftID, who.Drive)
	}
}
