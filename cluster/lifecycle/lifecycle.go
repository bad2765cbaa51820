package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta"
)

// Runner applies lifecycle rules to the groups that this node leads.
type Runner struct {
	cfg   Config
	slots chan struct{} // limits concurrent group scans

	mu           sync.Mutex
	stats        Stats
	clock        clockGuard
	ruleless     map[string]uint64 // maps a bucket ID to the revision at which the bucket had no rules
	activeGroups map[uint32]bool
}

// maxRulelessBuckets is the capacity of the cache of buckets that have no lifecycle rules. A cache
// miss costs one query.
const maxRulelessBuckets = 10_000

var (
	errNotLeader     = errors.New("lifecycle: this node is no longer the group's leader")
	errBucketChanged = errors.New("lifecycle: the bucket's settings have changed")
)

// New returns a Runner. Call Run to start it.
func New(cfg Config) (*Runner, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return &Runner{cfg: cfg, slots: make(chan struct{}, cfg.concurrency), clock: newClockGuard(cfg.Now()), ruleless: map[string]uint64{}, activeGroups: map[uint32]bool{}}, nil
}

// Stats returns the counters.
func (r *Runner) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stats
}

func (r *Runner) updateStats(update func(s *Stats)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	update(&r.stats)
}

// Run applies lifecycle rules until ctx is done.
func (r *Runner) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		for g := meta.SystemGroup + 1; g <= r.cfg.Metadata.Groups(); g++ {
			if r.isLeader(g) && r.claimGroup(g) {
				wg.Go(func() {
					defer r.releaseGroup(g)
					r.runGroup(ctx, g)
				})
			}
		}
		if wait.Sleep(ctx, wait.NextTick(r.cfg.pollInterval)) != nil {
			return
		}
	}
}

func (r *Runner) isLeader(group uint32) bool {
	return r.cfg.Groups == nil || r.cfg.Groups.IsLeader(group)
}

// claimGroup marks a group as active. It returns false if the group was already active.
func (r *Runner) claimGroup(group uint32) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.activeGroups[group] {
		return false
	}
	r.activeGroups[group] = true
	return true
}

func (r *Runner) releaseGroup(group uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.activeGroups, group)
}

// Limits of the exponential backoff after a failed scan.
const (
	minBackoff = time.Second
	maxBackoff = time.Minute
)

// runGroup scans a group whenever a scan is due, for as long as this node is the group's leader.
func (r *Runner) runGroup(ctx context.Context, group uint32) {
	w := &groupScan{Runner: r, group: group}
	failures := 0
	for {
		err := w.scanIfDue(ctx)
		switch {
		case ctx.Err() != nil || errors.Is(err, errNotLeader):
			return
		case err == nil:
			failures = 0
		default:
			failures++
			r.cfg.Logger.Debug("cannot finish the lifecycle scan; will retry", "group", group, "error", err)
		}
		if wait.Sleep(ctx, max(wait.Backoff(failures, minBackoff, maxBackoff), r.cfg.pollInterval)) != nil {
			return
		}
	}
}

// scanIfDue starts or resumes the group's scan if it is due. If the maximum number of scans is
// already running, it first waits for one to finish.
func (g *groupScan) scanIfDue(ctx context.Context) error {
	if !g.isLeader(g.group) {
		return errNotLeader
	}
	if !g.resumed {
		if err := g.loadCursor(ctx); err != nil {
			return err
		}
	}
	if !g.cursor.isDue(g.cfg.Now(), g.cfg.Interval) {
		return g.saveCursor(ctx)
	}
	select {
	case g.slots <- struct{}{}:
		defer func() { <-g.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// A rollback can bring back deleted rules, and remove the tags and locks that protected objects.
	if paused, err := cluster.InRollbackGracePeriod(ctx, g.cfg.Metadata, g.cfg.Now()); paused || err != nil {
		return cmp.Or(err, errRolledBack)
	}
	return g.scanBuckets(ctx)
}

var errRolledBack = errors.New("lifecycle: rules are paused after a rollback of the metadata")

// isTransient reports whether err is a temporary failure that is worth retrying.
func isTransient(err error) bool {
	switch kind.Of(err) {
	case kind.Unavailable, kind.Timeout, kind.Canceled:
		return true
	}
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}
