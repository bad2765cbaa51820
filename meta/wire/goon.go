package wire

import (
	"context"
	"slices"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// ForceQuorum makes the group's replica on drive vote on behalf of the lost replicas. It forwards
// the request to the node that holds drive. See replica.Host.ForceQuorum.
func (r *Router) GoOn(ctx context.Context, group uint32, drive id.Drive, lost []id.Drive) error {
	address, elsewhere := r.cfg.Peers.NodeOf(drive)
	if !elsewhere {
		return r.host.GoOn(ctx, group, drive, lost)
	}
	var payload []byte
	for _, d := range slices.Concat([]id.Drive{drive}, lost) {
		payload = append(payload, d[:]...)
	}
	a, err := r.caller(address).do(ctx, request{op: opGoOn, group: group, payload: payload})
	if err != nil {
		return kind.Wrap(kind.Unavailable, err, "wire: no response from the node at %s", address)
	}
	return a.err()
}
