package drive

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/node"
)

// Startup time must not depend on the amount of stored data. Open therefore defers work that grows
// with the data until the drive is serving requests.
const (
	// startupVerifyRate is the rate, in bytes per second, at which tables are verified after
	// startup. At this rate, verifying 50 GiB takes half an hour and barely affects requests.
	startupVerifyRate = 32 << 20
	// scrubVerifyRate is the rate, in bytes per second, at which tables are verified during a scrub
	// or when corruption is suspected. It is higher than startupVerifyRate because a repair may be
	// waiting for the result.
	scrubVerifyRate = 4 * startupVerifyRate
	// defaultDeferredWorkDelay is how long the deferred work waits after Open, so that it does not
	// compete with leader elections at startup.
	defaultDeferredWorkDelay = 10 * time.Second
	// sweepPageDelay is how long a background sweep pauses after each page of the index. The pause
	// is longer than the time needed to read a page.
	sweepPageDelay = 10 * time.Millisecond
)

// deferredWork holds the state of the background work that Open postponed.
type deferredWork struct {
	cancel         context.CancelFunc
	work           sync.WaitGroup
	orphanLimit    uint64      // blobs numbered below this may be orphans; 0 if there can be no orphans
	sweepPending   atomic.Bool // whether the orphan sweep has yet to finish
	raftUnverified atomic.Bool // whether the Raft log was opened without being read
}

func (d *Drive) startDeferredWork() {
	ctx, cancel := context.WithCancel(node.Background(context.Background()))
	d.deferred.cancel = cancel
	d.deferred.sweepPending.Store(d.deferred.orphanLimit > 0)
	d.deferred.work.Go(func() {
		if sleep(ctx, d.cfg.deferredWorkDelay) != nil {
			return
		}
		if d.deferred.raftUnverified.Load() {
			d.reportSuspect(d.VerifyRaftLog(ctx))
		}
		if d.deferred.orphanLimit > 0 {
			d.sweepOrphanBlobs(ctx)
		}
		d.verifyTablesAfterOpen(ctx)
	})
}

func (d *Drive) stopDeferredWork() {
	if d.deferred.cancel != nil {
		d.deferred.cancel()
		d.deferred.work.Wait()
	}
}

// verifyTablesAfterOpen verifies the database's tables, because some of them might otherwise not be
// read for years. It handles corruption in the same way as a read does.
func (d *Drive) verifyTablesAfterOpen(ctx context.Context) {
	err := verifyTables(ctx, d.path(badgerName), startupVerifyRate, d.background)
	d.verified.Store(err == nil)
	switch {
	case ctx.Err() != nil || err == nil:
	case SuggestsDamage(err):
		d.reportSuspect(err)
	default:
		d.log.Warn("cannot verify metadata after startup; will retry in the next scrub", "error", d.classifyError(err))
	}
}

// sleep waits for the given duration. It returns a kind.Canceled error if ctx is done first.
func sleep(ctx context.Context, duration time.Duration) error {
	if err := wait.Sleep(ctx, duration); err != nil {
		return kind.Wrap(kind.Canceled, err, "drive: background work interrupted")
	}
	return nil
}

// sweepOrphanBlobs cleans up the blob files left by unfinished uploads. It adds intact files to the
// index and removes the rest (see reconcileBlobs). This can safely run in the background, because
// every acknowledged shard is already in the log and the index.
func (d *Drive) sweepOrphanBlobs(ctx context.Context) {
	err := d.reconcileBlobs(ctx, d.deferred.orphanLimit, sweepPageDelay)
	switch {
	case err == nil:
		d.deferred.sweepPending.Store(false)
	case ctx.Err() == nil:
		d.log.Warn("cannot remove the files of incomplete uploads; will retry at the next start", "error", d.classifyError(err))
	}
}
