package wire

import (
	"context"
	"encoding/binary"

	"holdfast/internal/beat"
	"holdfast/meta/replica"
)

// checkIsolatedReplicas periodically checks whether local replicas that receive no messages have
// been removed from their groups. It runs until the Router is closed.
func (r *Router) dismissLonely() {
	for every := r.cfg.LonelyEvery; pause(r.life, nil, beat.In(every)) == nil; {
		ctx, cancel := context.WithTimeout(r.life, every)
		for _, who := range r.host.Lonely(ctx) {
			if !r.host.Leads(who.Group) { // a local leader notifies the replica directly
				_ = r.dismiss(ctx, who) // fails if there is no leader; retried on the next tick
			}
		}
		cancel()
	}
}

// requestRemovalCheck asks the group's leader to notify the replica if it has been removed.
func (r *Router) dismiss(ctx context.Context, who replica.Lonely) error {
	payload := binary.LittleEndian.AppendUint64(nil, who.RaftID)
	_, err := r.remote(ctx, request{op: opDismiss, group: who.Group, payload: append(payload, who.Drive[:]...)})
	return err
}
