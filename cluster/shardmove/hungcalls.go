package shardmove

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
)

const (
	// cancelGracePeriod is how long an operation may take to return after its context is done.
	cancelGracePeriod = time.Second
	// deleteTimeout is the timeout for deleting one page of shards from one drive.
	deleteTimeout = 10 * time.Second
	// The timeout for a transfer is baseIOTimeout plus one second per minTransferRate bytes.
	baseIOTimeout   = time.Minute
	minTransferRate = 256 << 10
)

// TransferTimeout returns the timeout for reading or writing the given number of bytes on a drive.
func TransferTimeout(bytes int64) time.Duration {
	return baseIOTimeout + time.Duration(bytes/minTransferRate)*time.Second
}

// HungCalls runs drive operations, and abandons them if they block after their context is done. A
// system call on a hung disk cannot be canceled. Callers must skip a drive until its abandoned
// operations have returned. This limits the leaked goroutines to those in flight when the disk
// hung.
//
// The zero value is ready to use. HungCalls is safe for concurrent use.
type HungCalls struct {
	mu      sync.Mutex
	byDrive map[id.Drive]int
	tasks   sync.WaitGroup
}

// IsHung reports whether an abandoned operation is still blocked on d.
func (h *HungCalls) IsHung(d id.Drive) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.byDrive[d] > 0
}

// Do calls fn and waits until it returns, or until shortly after ctx is done. In the latter case fn
// keeps running in the background, and the caller must not access any memory that fn writes. The
// drives returned by blockedOn count as hung until fn returns.
func (h *HungCalls) Do(ctx context.Context, blockedOn func() []id.Drive, fn func(context.Context) error) error {
	var err error // owned by the goroutine until done is closed
	done := make(chan struct{})
	h.tasks.Go(func() {
		defer close(done)
		err = fn(ctx)
	})
	select {
	case <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case <-done:
		return err
	case <-time.After(cancelGracePeriod):
	}
	drives := blockedOn()
	h.addHung(drives, 1)
	h.tasks.Go(func() {
		<-done
		h.addHung(drives, -1)
	})
	return kind.Wrap(kind.Timeout, ctx.Err(), "shardmove: operation is blocked on drives %s", drives)
}

func (h *HungCalls) addHung(drives []id.Drive, delta int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byDrive == nil {
		h.byDrive = map[id.Drive]int{}
	}
	for _, d := range drives {
		if h.byDrive[d] += delta; h.byDrive[d] == 0 {
			delete(h.byDrive, d)
		}
	}
}

// Call is like Do for an operation on a single drive, with a timeout. It fails immediately if the
// drive is hung.
func (h *HungCalls) Call(ctx context.Context, d id.Drive, timeout time.Duration, fn func(context.Context) error) error {
	if h.IsHung(d) {
		return kind.New(kind.Unavailable, "shardmove: drive %s is still blocked on an earlier operation", d)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return h.Do(ctx, BlockedOn(d), fn)
}

// Wait blocks until all operations have returned, including abandoned ones.
func (h *HungCalls) Wait() { h.tasks.Wait() }

// ExcludeHung returns a copy of ref in which the IDs of hung drives are zeroed, so that a reader
// does not wait for those drives.
func (h *HungCalls) ExcludeHung(ref fanout.Ref) fanout.Ref {
	ref.Drives = slices.Clone(ref.Drives)
	for i, d := range ref.Drives {
		if h.IsHung(d) {
			ref.Drives[i] = id.Drive{}
		}
	}
	return ref
}

// BlockedOn returns a function that always returns the given drives. It is meant to be passed to
// Do.
func BlockedOn(drives ...id.Drive) func() []id.Drive { return func() []id.Drive { return drives } }

// DeleteShards deletes shards from several drives concurrently, skipping unreachable drives. The
// error lists the drives that failed or are hung. The orphan sweep deletes any shards that remain.
func (h *HungCalls) DeleteShards(ctx context.Context, drives DriveResolver, shards map[id.Drive][]node.Shard) error {
	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		errs []error
	)
	for name, list := range shards {
		drive, ok := drives.Drive(name)
		if !ok {
			continue
		}
		wg.Go(func() {
			err := h.Call(ctx, name, deleteTimeout, func(ctx context.Context) error { return drive.Delete(ctx, list) })
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, fmt.Errorf("drive %s: %w", name, err))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
