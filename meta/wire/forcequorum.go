package wire

import (
	"context"
	"slices"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// ForceQuorum makes the group's replica on the surviving drive vote on behalf of the lost replicas.
// If that drive is on another node, the request is forwarded there. See replica.Host.ForceQuorum.
func (r *Router) ForceQuorum(ctx context.Context, group uint32, survivor id.Drive, lost []id.Drive) error {
	address, remote := r.cfg.Peers.NodeAddress(survivor)
	if !remote {
		return r.host.ForceQuorum(ctx, group, survivor, lost)
	}
	var payload []byte
	for _, d := range slices.Concat([]id.Drive{survivor}, lost) {
		payload = append(payload, d[:]...)
	}
	return r.runOnNode(ctx, address, request{op: opForceQuorum, group: group, payload: payload})
}

// runOnNode sends a request whose response has no payload to the node at address.
func (r *Router) runOnNode(ctx context.Context, address string, req request) error {
	a, err := r.clientFor(address).do(ctx, req)
	if err != nil {
		return kind.Wrap(kind.Unavailable, err, "wire: no response from the node at %s", address)
	}
	return a.err()
}
