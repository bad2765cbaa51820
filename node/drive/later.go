package drive

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/beat"
	"holdfast/internal/kind"
)

// Startup time must not depend on the amount of stored data, so Open defers such work until the
// drive is serving requests.
const (
	// startupVerifyRate is the rate, in bytes per second, at which tables are verified after
	// startup. Verifying 50 GiB takes half an hour and barely affects requests.
	verifyRate = 32 << 20
	// scrubVerifyRate is the rate used for a scrub or when corruption is suspected. It is higher
	// because a repair may be waiting for the result.
	examineRate = 4 * verifyRate
	// defaultDeferredWorkDelay keeps deferred work from competing with leader elections at startup.
	defaultLaterAfter = 10 * time.Second
	// sweepPageDelay is the delay after each index page during a background sweep. It is longer
	// than it takes to read a page.
	sweepPause = 10 * time.Millisecond
)

// deferredWork holds the state of the background work that Open postponed.
type later struct {
	cancel context.CancelFunc
	work   sync.WaitGroup
	below  uint64      // blobs with lower numbers may be orphans; 0 if there are none
	owed   atomic.Bool // whether the orphan sweep has yet to finish
	raft   atomic.Bool // whether the Raft log was opened without being read
}

func (d *Drive) startLater() {
	ctx, cancel := context.WithCancel(context.Background())
	d.later.cancel = cancel
	d.later.owed.Store(d.later.below > 0)
	d.later.work.Go(func() {
		if pause(ctx, d.cfg.laterAfter) != nil {
			return
		}
		if d.later.raft.Load() {
			d.reportRaftLog(d.VerifyRaftLog(ctx))
		}
		if d.later.below > 0 {
			d.sweepBlobs(ctx)
		}
		d.verifyStored(ctx)
	})
}

func (d *Drive) stopLater() {
	if d.later.cancel != nil {
		d.later.cancel()
		d.later.work.Wait()
	}
}

// verifyTablesAfterOpen verifies the existing tables, some of which might otherwise not be read for
// years. Corruption is handled as if a read had detected it.
func (d *Drive) verifyStored(ctx context.Context) {
	err := verifyTables(ctx, d.path(badgerName), verifyRate)
	if kind.Is(err, kind.Damaged) { // confirm with a second pass before discarding replicas
		err = d.VerifyTables(ctx)
	}
	switch {
	case ctx.Err() != nil || err == nil:
	case kind.Is(err, kind.Damaged):
		d.db.Report(err)
	default:
		d.log.Warn("failed to verify metadata after startup; the next scrub will verify it", "error", d.answer(err))
	}
}

// sleep waits for the given duration. It returns a kind.Canceled error if ctx is done first.
func pause(ctx context.Context, long time.Duration) error {
	if err := beat.Pause(ctx, long); err != nil {
		return kind.Wrap(kind.Canceled, err, "drive: background work")
	}
	return nil
}

// sweepOrphanBlobs removes the files left by unfinished uploads. It can run in the background,
// because every acknowledged shard is already in the log and the index.
func (d *Drive) sweepBlobs(ctx context.Context) {
	err := d.findBlobs(ctx, d.later.below, sweepPause)
	switch {
	case err == nil:
		d.later.owed.Store(false)
	case ctx.Err() == nil:
		d.log.Warn("failed to remove files of unfinished uploads; will retry at the next start", "error", d.answer(err))
	}
}
