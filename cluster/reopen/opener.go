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

// Opener repairs the drives of this node. Its zero value collects suspicions until Start. Safe for concurrent use.
type Opener struct {
	cfg    Config
	scheme atomic.Pointer[erasure.Scheme] // nil until the system group has told it
	healed atomic.Int64

	life   context.Context // nil until Start
	cancel context.CancelFunc
	busy   chan struct{} // holds one while it is the turn of a drive
	work   sync.WaitGroup

	mu        sync.Mutex
	stopped   bool
	suspected map[id.Drive]*task // are being handled, or wait for Start

	recoveries map[id.Drive]recovery // guarded by mu
}

// task is the work on a suspected drive. One goroutine does it, and nobody else reopens that drive.
type task struct {
	drive id.Drive
	since time.Time
	done  chan struct{}
	err   error // why the drive was not repaired; set before done is closed

	cause error                 // the damage that was found
	group uint32                // the next to ask
	retry time.Duration         // pause after the last failed reopening; 0: none has failed
	again bool                  // it was suspected since the examination began; under Opener.mu
	waits atomic.Pointer[error] // why a corrupt drive is not repaired yet
}

// sparePatience is how long a scrub waits until the others can do without a corrupt drive, as when
// another one was reopened just now and its replicas are still being rebuilt. The opener itself tries on, and says so as often.
const sparePatience = 15 * time.Minute

// Start begins to work, with the drives that were suspected before.
func (o *Opener) Start(cfg Config) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cfg, o.busy = cfg, make(chan struct{}, 1)
	o.life, o.cancel = context.WithCancel(context.Background())
	for _, t := range o.suspected {
		o.begin(t)
	}
}

// Stop ends what is under way and waits for it.
func (o *Opener) Stop() {
	o.mu.Lock()
	o.stopped = true
	if o.life != nil {
		o.cancel()
	}
	o.mu.Unlock()
	o.work.Wait()
}

// SetScheme says what the drives hold: it decides how many of them writes need.
func (o *Opener) SetScheme(s erasure.Scheme) { o.scheme.Store(&s) }

// Healed returns how many drives were repaired since Start.
func (o *Opener) Healed() int64 { return o.healed.Load() }

// Waiting returns the corrupt drives that are not repaired yet, each with the reason.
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

// Suspect has a drive examined, on which a replica found damage, or that went out. It does not block.
func (o *Opener) Suspect(d id.Drive, _ error) { o.suspect(d, nil) }

// suspect returns the task of a drive. found is damage that a verification has found, or nil.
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

// begin has a drive handled, between Start and Stop. The caller has the lock.
func (o *Opener) begin(t *task) {
	if o.life != nil && !o.stopped {
		o.work.Go(func() { o.handle(t) })
	}
}

// handle does for a suspected drive what it needs.
func (o *Opener) handle(t *task) {
	defer close(t.done)
	for again := true; again; {
		if t.err = o.restore(o.life, t); t.err != nil && o.life.Err() == nil {
			o.cfg.Logger.Error("a drive was not repaired: check the drive, then restart the server, which tries again", "drive", t.drive, "error", t.err)
		}
		o.mu.Lock()
		if again = t.again && !o.stopped; !again {
			delete(o.suspected, t.drive)
		}
		t.again, t.cause, t.retry = false, nil, 0
		o.mu.Unlock()
	}
}

// Examine verifies the metadata on a drive, and has it repaired if it is corrupt. It returns nil if the drive is sound in the end.
func (o *Opener) Examine(ctx context.Context, d id.Drive) error {
	found := verify(ctx, o.cfg.Drives.Find(d)) // a scrub does not wait for room
	if !kind.Is(found, kind.Damaged) {
		return found
	}
	t := o.suspect(d, found)
	select {
	case <-t.done:
		return t.err
	case <-time.After(sparePatience - time.Since(t.since)):
		return fmt.Errorf("a corrupt drive still waits for its repair: %w", cmp.Or(o.Waiting()[d], found))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// verify reads the metadata on a drive. One without room is not read: it is opened again anyway.
func verify(ctx context.Context, d *drive.Drive) error {
	if d == nil || d.Recoverable() {
		return nil
	}
	if err := d.VerifyTables(ctx); err != nil {
		return err
	}
	return d.VerifyRaftLog(ctx)
}
