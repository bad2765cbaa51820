package reopen

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/id"
	"holdfast/node/drive"
)

// Opener repairs the drives of this node by reopening them. The zero value is ready to record
// suspect drives, but does not process them until Start is called. It is safe for concurrent use.
type Opener struct {
	cfg       Config
	repaired  atomic.Int64
	approvals sync.Map // path to time; see ApproveSetAside

	ctx        context.Context // nil until Start
	cancel     context.CancelFunc
	reopenSlot chan struct{} // semaphore held while an online drive is being reopened
	wg         sync.WaitGroup

	mu        sync.Mutex
	stopped   bool
	suspected map[id.Drive]*recoveryTask // tasks that are running or waiting for Start

	recoveries map[id.Drive]recovery // guarded by mu
}

// recoveryTask is the recovery of one suspect drive. It runs in a single goroutine, and no other
// goroutine reopens that drive.
type recoveryTask struct {
	drive id.Drive
	since time.Time
	done  chan struct{}
	err   error // reason the repair failed; set before done is closed

	cause      error                 // the error that suggests damage, if any
	nextGroup  uint32                // next group to query
	failures   int                   // consecutive failed reopens
	rerun      bool                  // the drive was reported again during this run; guarded by Opener.mu
	waitReason atomic.Pointer[error] // reason the repair of a corrupt drive is delayed
}

// maxRepairWait is how long a scrub waits for the repair of a corrupt drive. A repair can be
// delayed, for example while the replicas of another reopened drive are being rebuilt. The Opener
// keeps retrying after this time, and logs a warning every maxRepairWait.
const maxRepairWait = 15 * time.Minute

// Start starts the Opener and processes the drives that have already been marked as suspect.
func (o *Opener) Start(cfg Config) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cfg, o.reopenSlot = cfg, make(chan struct{}, 1)
	o.ctx, o.cancel = context.WithCancel(context.Background())
	for _, t := range o.suspected {
		o.startTaskLocked(t)
	}
}

// Stop cancels all repairs in progress and waits for them to return.
func (o *Opener) Stop() {
	o.mu.Lock()
	o.stopped = true
	if o.ctx != nil {
		o.cancel()
	}
	o.mu.Unlock()
	o.wg.Wait()
}

// RepairCount returns the number of drives repaired since Start.
func (o *Opener) RepairCount() int64 { return o.repaired.Load() }

// PendingRepairs returns the corrupt drives that are waiting for repair, and the reason why each
// one is waiting.
func (o *Opener) PendingRepairs() map[id.Drive]error {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := map[id.Drive]error{}
	for d, t := range o.suspected {
		if reason := t.waitReason.Load(); reason != nil {
			all[d] = *reason
		}
	}
	return all
}

// MarkSuspect schedules a check of a drive. It is called when the drive has failed or one of its
// replicas has detected corruption. It does not block.
func (o *Opener) MarkSuspect(d id.Drive, _ error) { o.ensureTask(d, nil) }

// ensureTask returns the recovery task for drive d, creating it if necessary. If verifying the
// drive revealed corruption, cause is the resulting error. Otherwise it is nil.
func (o *Opener) ensureTask(d id.Drive, cause error) *recoveryTask {
	o.mu.Lock()
	defer o.mu.Unlock()
	if t := o.suspected[d]; t != nil {
		t.rerun = true
		return t
	}
	if o.suspected == nil {
		o.suspected = map[id.Drive]*recoveryTask{}
	}
	t := &recoveryTask{drive: d, since: time.Now(), done: make(chan struct{}), cause: cause}
	o.suspected[d] = t
	o.startTaskLocked(t)
	return t
}

// startTaskLocked runs t in a new goroutine if the Opener is running. The caller must hold o.mu.
func (o *Opener) startTaskLocked(t *recoveryTask) {
	if o.ctx != nil && !o.stopped {
		o.wg.Go(func() { o.runTask(t) })
	}
}

// runTask restores a suspect drive. If the drive is marked as suspect again in the meantime,
// runTask starts over.
func (o *Opener) runTask(t *recoveryTask) {
	defer close(t.done)
	for again := true; again; {
		if t.err = o.restore(o.ctx, t); t.err != nil && o.ctx.Err() == nil {
			o.cfg.Logger.Error("drive repair failed, and will not be retried; see `holdfast admin status`", "drive", t.drive, "error", t.err)
		}
		o.mu.Lock()
		if again = t.rerun && t.err == nil && !o.stopped; !again {
			delete(o.suspected, t.drive)
		}
		t.rerun, t.cause, t.failures = false, nil, 0
		o.mu.Unlock()
	}
}

// VerifyAndRepair verifies the metadata on a drive and repairs any corruption. It returns nil if
// the metadata is intact afterwards.
func (o *Opener) VerifyAndRepair(ctx context.Context, d id.Drive) error {
	found := verifyMetadata(ctx, o.cfg.Drives.Find(d)) // a scrub does not wait for an offline drive
	if !drive.IsDamage(found) {
		return found
	}
	t := o.ensureTask(d, found)
	select {
	case <-t.done:
		return t.err
	case <-time.After(maxRepairWait - time.Since(t.since)):
		return fmt.Errorf("corrupt drive is still waiting for repair: %w", cmp.Or(o.PendingRepairs()[d], found))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// verifyMetadata verifies the tables and the Raft log of a drive. It skips an offline drive, which
// is verified when it is reopened.
func verifyMetadata(ctx context.Context, d *drive.Drive) error {
	if d == nil || d.Failed() != nil {
		return nil
	}
	return d.VerifyMetadata(ctx)
}
