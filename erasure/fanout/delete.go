package fanout

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
)

const (
	// cleanupTimeout is the timeout for cleaning up after a failed request.
	cleanupTimeout = 10 * time.Second
	// maxCleanupWait is how long a failed request waits for its cleanup. Ideally the shards are
	// deleted before the client sees the error, but a hung drive must not delay the response.
	maxCleanupWait = 300 * time.Millisecond
)

// Discard is a best-effort version of Delete. It is for shards that no record will reference, such
// as the shards of a failed write. It ignores the cancellation of ctx, and returns after a short
// time even if the deletion is still running. Shards that it cannot delete are left to the orphan
// sweep.
func (f *Fanout) Discard(ctx context.Context, data id.Data, drives []id.Drive) {
	f.runCleanup(ctx, func(ctx context.Context) { f.deleteOrLog(ctx, data, drives) })
}

func (f *Fanout) deleteOrLog(ctx context.Context, data id.Data, drives []id.Drive) {
	if err := f.Delete(ctx, data, drives); err != nil {
		f.cfg.Logger.Warn("cannot delete all shards of a failed write; they will be removed later", "data", data, "error", err)
	}
}

// runCleanup calls the cleanup function in a new goroutine with a timeout of cleanupTimeout. It
// returns when the function has finished or after maxCleanupWait, whichever comes first.
func (f *Fanout) runCleanup(ctx context.Context, cleanup func(context.Context)) {
	done := make(chan struct{})
	f.background.Go(func() {
		defer close(done)
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		cleanup(ctx)
	})
	timeout := time.NewTimer(maxCleanupWait)
	defer timeout.Stop()
	select {
	case <-done:
	case <-timeout.C:
	}
}

// Delete concurrently deletes the shards of a data ID. Shard i is on drives[i], and zero drive IDs
// are skipped. For re-encoded data, the ID must include the generation (see id.Data.WithGeneration).
// If Delete returns nil, the deletion is durable. Otherwise the error lists every drive that failed.
func (f *Fanout) Delete(ctx context.Context, data id.Data, drives []id.Drive) error {
	errs := make([]error, len(drives))
	var wg sync.WaitGroup
	for i, name := range drives {
		if name.IsZero() {
			continue
		}
		drive, ok := f.cfg.Drives.Drive(name)
		if !ok {
			errs[i] = kind.New(kind.Unavailable, "drive %s is unreachable", name)
			continue
		}
		wg.Go(func() {
			if err := drive.Delete(ctx, []node.Shard{{Data: data, Index: uint8(i)}}); err != nil {
				errs[i] = fmt.Errorf("drive %s: %w", name, err)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return kind.Wrap(kind.Unavailable, err, "fanout: delete %s", data)
	}
	return nil
}
