package lifecycle

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/internal/beat"
	"holdfast/internal/kind"
	"holdfast/meta"
)

// Runner applies lifecycle rules to the groups that this node leads.
type Runner struct {
	cfg   Config
	slots chan struct{} // limits concurrent group scans

	mu       sync.Mutex
	stats    Stats
	clock    clock
	ruleless map[string]uint64 // bucket ID to the revision at which it had no rules
	tended   map[uint32]bool
}

// maxRuleless limits the cache of buckets without rules. A cache miss costs one query.
const maxRuleless = 10_000

var (
	errNotLed  = errors.New("lifecycle: this node is no longer the group's leader")
	errChanged = errors.New("lifecycle: the bucket's settings have changed")
)

// New returns a Runner. Call Run to start it.
func New(cfg Config) (*Runner, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return &Runner{cfg: cfg, slots: make(chan struct{}, cfg.parallel), clock: newClock(cfg.Now()), ruleless: map[string]uint64{}, tended: map[uint32]bool{}}, nil
}

// Stats returns the counters.
func (r *Runner) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stats
}

func (r *Runner) count(f func(s *Stats)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.stats)
}

// Run applies lifecycle rules until ctx is done.
func (r *Runner) Run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for {
		for g := meta.SystemGroup + 1; g <= r.cfg.Metadata.Groups(); g++ {
			if r.leads(g) && r.take(g) {
				all.Go(func() {
					defer r.release(g)
					r.tend(ctx, g)
				})
			}
		}
		if beat.Pause(ctx, beat.In(r.cfg.poll)) != nil {
			return
		}
	}
}

func (r *Runner) leads(group uint32) bool { return r.cfg.Groups == nil || r.cfg.Groups.Leads(group) }

// claimGroup marks a group as active, and reports false if it already was.
func (r *Runner) take(group uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tended[group] {
		return false
	}
	r.tended[group] = true
	return true
}

func (r *Runner) release(group uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.tended, group)
}

// Limits of the exponential backoff after a failed scan.
const (
	firstPause = time.Second
	maxPause   = time.Minute
)

// runGroup scans a group whenever a scan is due, for as long as this node is its leader.
func (r *Runner) tend(ctx context.Context, group uint32) {
	w := &walk{Runner: r, group: group}
	var pause time.Duration
	for {
		err := w.goOn(ctx)
		switch {
		case ctx.Err() != nil || errors.Is(err, errNotLed):
			return
		case err == nil:
			pause = 0
		default:
			pause = min(maxPause, max(firstPause, 2*pause))
			r.cfg.Logger.Debug("lifecycle scan failed; retrying", "group", group, "error", err)
		}
		if beat.Pause(ctx, max(pause, r.cfg.poll)) != nil {
			return
		}
	}
}

// scanIfDue starts or resumes the group's scan if one is due, after waiting for a free slot.
func (w *walk) goOn(ctx context.Context) error {
	if !w.leads(w.group) {
		return errNotLed
	}
	if !w.resumed {
		if err := w.resume(ctx); err != nil {
			return err
		}
	}
	if !w.at.due(w.cfg.Now(), w.cfg.Interval) {
		return w.save(ctx)
	}
	select {
	case w.slots <- struct{}{}:
		defer func() { <-w.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	return w.buckets(ctx)
}

// isTransient reports whether err is a temporary failure that is worth retrying.
func passing(err error) bool {
	switch kind.Of(err) {
	case kind.Unavailable, kind.Timeout, kind.Canceled:
		return true
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}
