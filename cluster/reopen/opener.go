package reopen

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node/drive"
)

// Opener repairs the drives of this node by reopening them. The zero value records suspect drives,
// and processes them after Start is called. It is safe for concurrent use.
type Opener struct {
	cfg    Config
	scheme atomic.Pointer[erasure.Scheme] // nil until loaded from the system group
	healed atomic.Int64

	life   context.Context // nil until Start
	cancel context.CancelFunc
	busy   chan struct{} // semaphore held while a drive is being reopened
	work   sync.WaitGroup

	mu        sync.Mutex
	stopped   bool
	suspected map[id.Drive]*task // tasks that are running or waiting for Start

	recoveries map[id.Drive]recovery // guarded by mu
}

// recoveryTask is the recovery of one suspect drive. It runs in a single goroutine, and no other
// goroutine reopens that drive.
type task struct {
	drive id.Drive
	since time.Time
	done  chan struct{}
	err   error // reason the repair failed; set before done is closed

	cause error                 // the corruption that was detected
	group uint32                // next group to query
	retry time.Duration         // delay after the last failed reopen; 0 if none has failed
	again bool                  // the drive was reported again during this run; guarded by Opener.mu
	waits atomic.Pointer[error] // reason the repair of a corrupt drive is delayed
}

// maxRepairWait is how long a scrub waits for the repair of a corrupt drive. The repair can be
// delayed, for example, while the replicas of another reopened drive are being rebuilt. The Opener
// itself keeps retrying, and logs a warning at this interval.
const sparePatience = 15 * time.Minute

// Start starts the Opener and processes the drives that have already been marked as suspect.
func (o *Opener) Start(cfg Config) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cfg, o.busy = cfg, make(chan struct{}, 1)
	o.life, o.cancel = context.WithCancel(context.Background())
	for _, t := range o.suspected {
		o.begin(t)
	}
}

// Stop cancels all repairs in progress and waits for them to return.
func (o *Opener) Stop() {
	o.mu.Lock()
	o.stopped = true
	if o.life != nil {
		o.cancel()
	}
	o.mu.Unlock()
	o.work.Wait()
}

// SetScheme sets the erasure coding scheme, which determines how many drives a write requires.
func (o *Opener) SetScheme(s erasure.Scheme) { o.scheme.Store(&s) }

// RepairCount returns the number of drives repaired since Start.
func (o *Opener) Healed() int64 { return o.healed.Load() }

// PendingRepairs returns the corrupt drives that are waiting for repair, with the reason for each
// delay.
func (o *Opener) Waiting() map[id.Drive]error {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := map[id.Drive]error{}
	for d, t := range o.suspected {
		if why := t.waits.Load(); why != nil {
			all[d] = *why
		}
	}
	return all
}

// MarkSuspect schedules a check of a drive that has failed, or on which a replica detected
// corruption. It does not block.
func (o *Opener) Suspect(d id.Drive, _ error) { o.suspect(d, nil) }

// ensureTask returns the recovery task for drive d, creating it if necessary. cause is the
// corruption that a verification detected, or nil.
func (o *Opener) suspect(d id.Drive, found error) *task {
	o.mu.Lock()
	defer o.mu.Unlock()
	if t := o.suspected[d]; t != nil {
		t.again = true
		return t
	}
	if o.suspected == nil {
		o.suspected = map[id.Drive]*task{}
	}
	t := &task{drive: d, since: time.Now(), done: make(chan struct{}), cause: found}
	o.suspected[d] = t
	o.begin(t)
	return t
}

// startTaskLocked runs t in a new goroutine if the Opener is running. The caller must hold o.mu.
func (o *Opener) begin(t *task) {
	if o.life != nil && !o.stopped {
		o.work.Go(func() { o.handle(t) })
	}
}

// runTask restores a suspect drive, and repeats if the drive was reported again in the meantime.
func (o *Opener) handle(t *task) {
	defer close(t.done)
	for again := true; again; {
		if t.err = o.restore(o.life, t); t.err != nil && o.life.Err() == nil {
			o.cfg.Logger.Error("drive repair failed; check the drive, then restart the server to retry", "drive", t.drive, "error", t.err)
		}
		o.mu.Lock()
		if again = t.again && !o.stopped; !again {
			delete(o.suspected, t.drive)
		}
		t.again, t.cause, t.retry = false, nil, 0
		o.mu.Unlock()
	}
}

// VerifyAndRepair verifies the metadata on a drive and repairs it if it is corrupt. It returns nil
// if the metadata is intact afterwards.
func (o *Opener) Examine(ctx context.Context, d id.Drive) error {
	found := verify(ctx, o.cfg.Drives.Find(d)) // a scrub does not wait for a full drive
	if !kind.Is(found, kind.Damaged) {
		return found
	}
	t := o.suspect(d, found)
	select {
	case <-t.done:
		return t.err
	case <-time.After(sparePatience - time.Since(t.since)):
		return fmt.Errorf("corrupt drive is still waiting for repair: %w", cmp.Or(o.Waiting()[d], found))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// verifyMetadata verifies the tables and the Raft log of a drive. It skips a drive that failed with
// a recoverable error, because that drive will be reopened anyway.
func verify(ctx context.Context, d *drive.Drive) error {
	if d == nil || d.Recoverable() {
		return nil
	}
	if err := d.VerifyTables(ctx); err != nil {
		return err
	}
	return d.VerifyRaftLog(ctx)
}
