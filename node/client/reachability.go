package client

import (
	"context"
	"errors"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/rpc"
)

// reachability spans one period during which a node is considered reachable. Its context is
// canceled at the end of the period.
type reachability struct {
	ctx    context.Context
	cancel context.CancelFunc
}

func newReachability() *reachability {
	ctx, cancel := context.WithCancel(context.Background())
	return &reachability{ctx, cancel}
}

// SetReachable records whether the drive's node responds. While it does not, calls fail immediately
// with kind.Unavailable, including those that are already in flight. In contrast, a status that
// reports the drive as offline only rejects new shards and calls, so that a node that is shutting
// down can finish its writes.
func (r *Remote) SetReachable(reachable bool) {
	switch current := r.reachable.Load(); {
	case !reachable:
		current.cancel()
	case current.ctx.Err() != nil:
		r.reachable.CompareAndSwap(current, newReachability())
	}
}

// call runs do with a context that is canceled after timeout, or as soon as the node becomes
// unreachable.
func (r *Remote) call(ctx context.Context, timeout time.Duration, do func(context.Context) error) error {
	reachable := r.reachable.Load().ctx
	if reachable.Err() != nil {
		return r.unreachableError()
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	defer context.AfterFunc(reachable, func() { abort(rpc.ErrUnreachable) })()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := do(ctx)
	if err != nil && errors.Is(context.Cause(ctx), rpc.ErrUnreachable) {
		return r.unreachableError()
	}
	return err
}

// transfer is like call, but also holds one of the given slots while do runs.
func (r *Remote) transfer(ctx context.Context, timeout time.Duration, slots chan struct{}, do func(context.Context) error) error {
	return r.call(ctx, timeout, func(ctx context.Context) error {
		if err := r.acquireSlot(ctx, slots); err != nil {
			return err
		}
		defer func() { <-slots }()
		return do(ctx)
	})
}

func (r *Remote) unreachableError() error {
	return kind.Wrap(kind.Unavailable, rpc.ErrUnreachable, "client: drive %s at %s", r.cfg.Drive, r.cfg.Address)
}
