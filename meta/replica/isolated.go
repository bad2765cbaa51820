package replica

import (
	"context"

	"holdfast/internal/id"
)

// IsolatedReplica identifies a local replica that has had no contact with a leader for some time.
// The replica may have been removed from its group while it was offline. It cannot confirm this
// with its known peers, because they may have been removed too, and the current leader may not be
// among them. A leader does not count if the host knows of one with a higher term, which may belong
// to another history.
type IsolatedReplica struct {
	Group  uint32
	RaftID uint64
	Drive  id.Drive
}

// IsolatedReplicas returns the local replicas that have had no contact with a leader for three
// election timeouts. The caller should pass each replica to NotifyIfRemoved on the host that leads
// the replica's group.
func (h *Host) IsolatedReplicas(ctx context.Context) []IsolatedReplica {
	var out []IsolatedReplica
	for _, l := range h.allLoops() {
		some, _ := runOnLoop(ctx, l, (*loop).isolatedReplicas)
		out = append(out, some...)
	}
	return out
}

// NotifyIfRemoved checks whether a replica has been removed from its group. If so, the leader
// notifies the replica as soon as deleting it is safe. NotifyIfRemoved must be called on the
// leader's host.
func (h *Host) NotifyIfRemoved(ctx context.Context, isolated IsolatedReplica) error {
	if !h.runOnLeader(ctx, isolated.Group, isolated.notifyIfRemoved) {
		return ErrNotLeader
	}
	return nil
}

func (l *loop) isolatedReplicas() []IsolatedReplica {
	var out []IsolatedReplica
	for _, r := range l.replicas {
		if l.isSuperseded(r) || l.isIsolated(r) {
			out = append(out, IsolatedReplica{r.group, r.id, l.drive.ID})
		}
	}
	for group, halted := range l.halted {
		out = append(out, IsolatedReplica{group, halted.raftID, l.drive.ID})
	}
	return out
}

func (l *loop) isIsolated(r *replica) bool {
	return !r.isLeader() && l.tick-r.leaderContactTick >= 3*uint64(l.cfg.ElectionTicks)
}

// SetRemoteTerm records the term of the group's newest known leader on another host, or 0 if there
// is none. A local leader with a lower term serves no requests.
func (h *Host) SetRemoteTerm(group uint32, term uint64) {
	leads := h.IsLeader(group)
	if h.groups[group].remoteTerm.Store(term); leads != h.IsLeader(group) {
		h.notifyLeaderChange()
	}
}

// isSuperseded reports whether the host knows of a leader with a higher term than r has.
func (l *loop) isSuperseded(r *replica) bool {
	return r.hard.Term < max(l.host.Term(r.group), l.host.groups[r.group].remoteTerm.Load())
}

// checkIsolatedReplicas reports each isolated replica on the drive to its group's leader, if that
// leader is local. Remote leaders must be contacted by the caller of Host.IsolatedReplicas.
func (l *loop) checkIsolatedReplicas() {
	for _, isolated := range l.isolatedReplicas() {
		l.host.postToLeader(isolated.Group, isolated.notifyIfRemoved)
	}
}

// notifyIfRemoved compares histories with the isolated replica, and queues a removal notification if
// it is no longer a member. It runs on the loop of the leader r.
func (ir IsolatedReplica) notifyIfRemoved(l *loop, r *replica) {
	l.sendClaim(r.group, ir.Drive, ClaimRequest)
	if r.config.WasRemoved(ir.RaftID) {
		r.queueRemovalNotice(ir.RaftID, ir.Drive)
	}
}
