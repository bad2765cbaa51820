package wire

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
)

// Sources returns the stored copies of the groups on all nodes that respond. See
// replica.Host.Sources.
func (r *Router) Sources(ctx context.Context) []replica.DriveSources {
	var local, remote []replica.DriveSources
	var wg sync.WaitGroup
	wg.Go(func() { local = r.host.Sources(ctx) })
	var mu sync.Mutex
	r.callAllNodes(ctx, request{op: opSources}, func(payload []byte) {
		var found []replica.DriveSources
		if json.Unmarshal(payload, &found) == nil {
			mu.Lock()
			defer mu.Unlock()
			remote = append(remote, found...)
		}
	})
	wg.Wait()
	return append(local, remote...)
}

// SetAside calls replica.Host.SetAside on all nodes that respond.
func (r *Router) SetAside(ctx context.Context, location string) {
	r.host.SetAside(ctx, location)
	r.callAllNodes(ctx, request{op: opSetAside, payload: []byte(location)}, func([]byte) {})
}

// Restore calls replica.Host.Restore on the node that stores the source.
func (r *Router) Restore(ctx context.Context, restore replica.RestoreRequest) error {
	address, remote := r.cfg.Peers.NodeAddress(restore.Source.Drive)
	if !remote {
		return r.host.Restore(ctx, restore)
	}
	payload, err := json.Marshal(restore)
	if err != nil {
		return err
	}
	return r.runOnNode(ctx, address, request{op: opRestore, group: restore.Source.Group, payload: payload})
}

// EraseKept calls replica.Host.EraseKept on the node that holds the drive.
func (r *Router) EraseKept(ctx context.Context, drive id.Drive, notAfter time.Time) error {
	address, remote := r.cfg.Peers.NodeAddress(drive)
	if !remote {
		return r.host.EraseKept(ctx, drive, notAfter)
	}
	return r.runOnNode(ctx, address, request{op: opEraseKept, payload: binary.LittleEndian.AppendUint64(drive[:], uint64(notAfter.UnixNano()))})
}

// runOnNode sends a request whose response has no payload to the node at address.
func (r *Router) runOnNode(ctx context.Context, address string, req request) error {
	a, err := r.clientFor(address).do(ctx, req)
	if err != nil {
		return kind.Wrap(kind.Unavailable, err, "wire: no response from the node at %s", address)
	}
	return a.err()
}
