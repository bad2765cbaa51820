package formation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
)

// maxRejectedRounds limits how long AwaitKeyring keeps trying. It fails if all reachable nodes
// reject this node's secret in this many consecutive rounds. One round is not enough, because the
// other nodes may not have learned of a secret rotation yet.
const maxRejectedRounds = 10

// AwaitKeyring requests the sealed root key from the cluster's nodes until the accept callback
// returns nil for one of the responses. It fails if the reachable nodes keep rejecting this node's
// cluster secret.
func (pa *Participant) AwaitKeyring(ctx context.Context, cluster id.Cluster, accept func([]byte) error) error {
	refused, loggedAt := 0, time.Time{}
	for {
		found, err := pa.fetchKeyring(ctx, cluster, accept)
		if found || ctx.Err() != nil {
			return ctx.Err()
		}
		if !errors.Is(err, rpc.ErrSecret) && !errors.Is(err, rpc.ErrSecretReplaced) {
			refused = 0
		} else if refused++; refused == maxRejectedRounds {
			return fmt.Errorf("formation: fetch the cluster's root key: %w", err)
		}
		if now := time.Now(); now.Sub(loggedAt) >= logInterval {
			loggedAt = now
			pa.cfg.Logger.Warn("waiting for the root key from another node", "error", err)
		}
		select {
		case <-time.After(roundInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// FetchKeyring requests the sealed root key once from every known node, and passes each response to
// the accept callback.
func (pa *Participant) FetchKeyring(ctx context.Context, cluster id.Cluster, accept func([]byte) error) error {
	_, err := pa.fetchKeyring(ctx, cluster, accept)
	return err
}

// fetchKeyring requests the sealed root key once from every known address, and reports whether a
// key was accepted. If several requests fail, it returns the most relevant error. In order of
// relevance, the errors are:
//
//  1. A node does not have a usable key yet.
//  2. A node rejected the cluster secret.
//  3. A node is unreachable.
func (pa *Participant) fetchKeyring(ctx context.Context, cluster id.Cluster, accept func([]byte) error) (found bool, err error) {
	pa.resolveJoinAddresses(ctx)
	pa.mu.Lock()
	h := pa.buildHello()
	var addresses []string
	for a, t := range pa.addresses {
		if !t.self {
			addresses = append(addresses, a)
		}
	}
	pa.mu.Unlock()
	var mu sync.Mutex
	var notReady, refused, unreachable error
	forEachAddress(ctx, addresses, func(ctx context.Context, address string) {
		a, failed := pa.cfg.Caller.Hello(ctx, address, h)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case errors.Is(failed, rpc.ErrSecret) || errors.Is(failed, rpc.ErrSecretReplaced):
			refused = failed
		case failed != nil:
			unreachable = failed
		case !bytes.Equal(a.Cluster, cluster[:]) || len(a.Keyring) == 0:
			notReady = fmt.Errorf("%s does not have the root key yet", address)
		default: // pass on every response, because some may be newer than others
			if failed = accept(a.Keyring); failed == nil {
				found = true
			} else {
				notReady = failed
			}
		}
	})
	for _, err := range []error{notReady, refused, unreachable} {
		if err != nil {
			return found, err
		}
	}
	return found, errors.New("no known cluster nodes; specify a node address with --join")
}
