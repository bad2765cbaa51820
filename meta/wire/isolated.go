package wire

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"holdfast/internal/wait"
	"holdfast/meta/replica"
)

// watchIsolatedReplicas calls checkIsolatedReplicas periodically and when the nodes change.
// It runs until the Router is closed.
func (r *Router) watchIsolatedReplicas() {
	var checked []Node
	for next := (time.Time{}); r.ctx.Err() == nil; {
		changed, nodes := r.cfg.Peers.Changed(), r.cfg.Peers.Nodes()
		if !slices.Equal(nodes, checked) || time.Until(next) <= 0 {
			r.checkIsolatedReplicas()
			checked, next = nodes, time.Now().Add(wait.NextTick(r.cfg.IsolationCheckInterval))
		}
		_ = waitForChange(r.ctx, changed, time.Until(next))
	}
}

// checkIsolatedReplicas checks whether the local replicas that have no contact with their group's
// leader have been removed. It first asks all nodes for their leaders, because replicas that an
// operator declared lost may follow a leader of their own.
func (r *Router) checkIsolatedReplicas() {
	r.fetchAllHints()
	r.publishRemoteTerms() // also needed if no node has responded
	ctx, cancel := context.WithTimeout(r.ctx, r.cfg.IsolationCheckInterval)
	defer cancel()
	for _, isolated := range r.host.IsolatedReplicas(ctx) {
		if !r.host.IsLeader(isolated.Group) { // if the leader is on this node, it notifies the replica directly
			_ = r.requestRemovalNotice(ctx, isolated) // fails if there is no leader; retried on the next tick
		}
	}
}

// publishRemoteTerms passes the terms of the cached leaders to the Host.
func (r *Router) publishRemoteTerms() {
	for g := range r.routes {
		var term uint64
		if l := r.routes[g].leader.Load(); l != nil {
			term = l.term
		}
		r.host.SetRemoteTerm(uint32(g), term)
	}
}

// requestRemovalNotice asks the group's leader to check whether the isolated replica has been
// removed, and to notify the replica if so.
func (r *Router) requestRemovalNotice(ctx context.Context, isolated replica.IsolatedReplica) error {
	payload := binary.LittleEndian.AppendUint64(nil, isolated.RaftID)
	_, err := r.callLeader(ctx, request{op: opNotifyIfRemoved, group: isolated.Group, payload: append(payload, isolated.Drive[:]...)})
	return err
}
