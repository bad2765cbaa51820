package wire

import (
	"context"
	"encoding/binary"

	"holdfast/internal/wait"
	"holdfast/meta/replica"
)

// checkIsolatedReplicas periodically looks for local replicas that receive no messages, and checks
// whether they have been removed from their groups. It runs until the Router is closed.
func (r *Router) checkIsolatedReplicas() {
	for interval := r.cfg.IsolationCheckInterval; waitForChange(r.ctx, nil, wait.NextTick(interval)) == nil; {
		ctx, cancel := context.WithTimeout(r.ctx, interval)
		for _, isolated := range r.host.IsolatedReplicas(ctx) {
			if !r.host.IsLeader(isolated.Group) { // if the leader is on this node, it notifies the replica directly
				_ = r.requestRemovalNotice(ctx, isolated) // fails if there is no leader; retried on the next tick
			}
		}
		cancel()
	}
}

// requestRemovalNotice asks the group's leader to check whether the isolated replica has been
// removed, and to notify the replica if so.
func (r *Router) requestRemovalNotice(ctx context.Context, isolated replica.IsolatedReplica) error {
	payload := binary.LittleEndian.AppendUint64(nil, isolated.RaftID)
	_, err := r.callLeader(ctx, request{op: opNotifyIfRemoved, group: isolated.Group, payload: append(payload, isolated.Drive[:]...)})
	return err
}
