// Package restoreguard detects drives and metadata that went back in time, for example because a
// snapshot was restored.
//
// A token is written to a drive and then recorded in the system group: when the drive is opened,
// periodically while it receives shards or object metadata, and at shutdown. A drive that lacks its
// recorded token has lost shards. A drive that has confirmed a later token proves that the metadata has
// lost changes.
//
// A copy that was taken after the last token looks like a drive after a power cut. Each token
// therefore limits the data IDs of the shards that may follow it, and a drive is unverified from
// when it is opened until the records in that range have been compared with its index.
//
// After a recovery, any record can reference shards that another history has deleted. A token
// therefore also identifies the recoveries that were known, and a drive is unverified from when they
// change until all records have been compared with its index.
package restoreguard

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/meta/documents"
	"holdfast/node"
)

const (
	// tokenInterval is the time between comparisons of a drive's tokens, and between its new tokens.
	tokenInterval = 30 * time.Second
	// recentWindow is how far the time in a data ID may be from the time of the commit before the
	// shard counts as old data. It allows for the duration of an upload and for clock skew.
	recentWindow = 5 * time.Minute
	// attemptTimeout limits one attempt to compare and record a token.
	attemptTimeout = 10 * time.Second
	// maxDelay is how long a shutdown waits for a token, and startup for the check of
	// recent shards. Both must proceed while a metadata group is unavailable.
	maxDelay = time.Second
	// maxRepairStall is how long missing shards may stay unrepaired before a scrub assesses the damage.
	maxRepairStall = 2 * time.Minute
	// minBackoff and maxBackoff limit the time between failed attempts.
	minBackoff, maxBackoff = 250 * time.Millisecond, 5 * time.Second
	// startupPollInterval is how often startup checks whether it can continue.
	startupPollInterval = 5 * time.Millisecond
)

// Drive is an open local drive. A drive that has been reopened is a different Drive.
type Drive interface {
	ID() id.Drive
	Status() node.Status
	WasCleanShutdown() bool
	ReadStartFile() ([]byte, error)
	WriteStartFile(content []byte) error
	MarkLostShards() error
	ObserveCommits(observe func(context.Context, id.Data) error)
}

// Replicas describes the metadata replicas on the local drives; see replica.Host.
type Replicas interface {
	MissedVoter(d id.Drive) bool
	CommittedChanges(d id.Drive) uint64
}

// Config configures a Guard. All fields are required.
type Config struct {
	Metadata documents.Group
	// Drives returns the open drives, and Opened is signaled after they have changed.
	Drives func() []Drive
	Opened <-chan struct{}
	// IsMetadata reports whether a drive is a metadata drive, which has no shards to lose.
	IsMetadata func(id.Drive) bool
	// OnNewerDrive records that the metadata has lost a change that was made at lostAt, after the
	// given revision of the system group. lostAt is zero if it is unknown.
	OnNewerDrive func(ctx context.Context, d node.Status, revision uint64, lostAt time.Time) error
	// OnRestoredVoter records that a drive has lost the token with the given revision, and has then voted
	// while another voter was offline. Only these two may have had the last writes.
	OnRestoredVoter func(ctx context.Context, d id.Drive, revision uint64) error
	Replicas        Replicas
	// Reconnects returns a number that changes if the process may have been reverted to a snapshot of its
	// memory. Its drives then go back in time without being opened again.
	Reconnects func() uint64
	// Now is the clock from which data IDs are generated.
	Now    func() time.Time
	Logger *slog.Logger
}

// Guard maintains the tokens of a node's drives.
type Guard struct {
	cfg         Config
	checkNeeded chan struct{}
	recoveries  atomic.Pointer[string] // argument of the last ObserveRecoveries

	mu       sync.Mutex
	watchers map[Drive]*watcher
}

// New returns a Guard. The caller must run both Run and RunChecks.
func New(cfg Config) *Guard {
	return &Guard{cfg: cfg, checkNeeded: make(chan struct{}, 1), watchers: map[Drive]*watcher{}}
}

// Run compares and renews the tokens until ctx is done. Each drive has a separate goroutine, because
// its disk can hang.
func (g *Guard) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for ctx.Err() == nil {
		drives := g.cfg.Drives()
		g.mu.Lock()
		maps.DeleteFunc(g.watchers, func(d Drive, _ *watcher) bool { return !slices.Contains(drives, d) })
		for _, d := range drives {
			if g.watchers[d] == nil {
				w := newWatcher(g, d)
				g.watchers[d] = w
				running.Go(func() { w.run(ctx) })
			}
		}
		g.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-g.cfg.Opened:
		}
	}
}

func (g *Guard) watcherOf(d Drive) *watcher {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.watchers[d]
}

// onlineDrives returns the online drives that have no watcher yet, or whose watcher matches.
func (g *Guard) onlineDrives(matches func(*watcher) bool) (found []id.Drive) {
	for _, d := range g.cfg.Drives() {
		if w := g.watcherOf(d); (w == nil || matches(w)) && !d.Status().Out {
			found = append(found, d.ID())
		}
	}
	return found
}

// ObserveRecoveries sets the digest of the cluster's recoveries (see cluster.Recoveries.Code). All
// drives are unverified until the first call.
func (g *Guard) ObserveRecoveries(code string) {
	g.recoveries.Store(&code)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, w := range g.watchers {
		w.followRecoveries()
	}
}

// Unverified returns the online drives that may lack shards without having reported a loss. The other
// drives have been verified after the recoveries with the returned digest.
func (g *Guard) Unverified() (drives []id.Drive, recoveries string) {
	if code := g.recoveries.Load(); code != nil {
		recoveries = *code
	}
	return g.onlineDrives(func(w *watcher) bool {
		current := w.compared.Load() && w.knownRecoveries() == recoveries // read first, because a change requests a check
		c := w.check.Load()
		return !current || c != nil && !c.precaution.Load()
	}), recoveries
}

// WaitCompared waits until the token of each online drive has been compared with the metadata, and
// the findings have been recorded. Jobs that delete data must not start earlier.
func (g *Guard) WaitCompared(ctx context.Context) error {
	for {
		pending := g.onlineDrives(func(w *watcher) bool { return !w.compared.Load() })
		if len(pending) == 0 {
			return nil
		}
		if err := wait.Sleep(ctx, startupPollInterval); err != nil {
			return fmt.Errorf("restoreguard: compare drive %s with the metadata (see the log for the cause): %w", pending[0], err)
		}
	}
}

// WaitVerified waits briefly for the drives to be verified, so that a restart does not normally
// appear as reduced redundancy.
func (g *Guard) WaitVerified(ctx context.Context) {
	for end := time.Now().Add(maxDelay); time.Now().Before(end); {
		if drives, _ := g.Unverified(); len(drives) == 0 || wait.Sleep(ctx, startupPollInterval) != nil {
			return
		}
	}
}

// ShardCheck queues repairs for the shards of the given period that are missing from the drives. It
// returns the number of missing shards for each drive that it has checked completely.
type ShardCheck func(ctx context.Context, drives []id.Drive, period id.DataPeriod) (missing map[id.Drive]int, err error)

// pendingCheck describes the shards of a drive that have yet to be checked.
type pendingCheck struct {
	fromMs     int64       // see token
	missing    int         // result of the previous pass, or 0
	progressAt time.Time   // when missing last decreased
	precaution atomic.Bool // the drive counts as verified until a shard is found missing
}

// RunChecks checks the shards of unverified drives until ctx is done.
func (g *Guard) RunChecks(ctx context.Context, check ShardCheck) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.checkNeeded:
		}
		for pass := 1; !g.checkShards(ctx, check); pass++ {
			if !wait.SleepOrWake(ctx, wait.Backoff(pass, maxDelay, maxBackoff), g.checkNeeded) {
				return
			}
		}
	}
}

// checkShards runs one pass for all unverified drives, and reports whether none is left.
func (g *Guard) checkShards(ctx context.Context, check ShardCheck) (done bool) {
	var drives []id.Drive
	pending, period := map[*watcher]*pendingCheck{}, g.periodFrom(g.recentMs())
	for _, d := range g.cfg.Drives() {
		w := g.watcherOf(d)
		if w == nil || w.check.Load() == nil {
			continue
		}
		if pending[w] = w.check.Load(); !d.Status().Out {
			p := g.periodFrom(pending[w].fromMs)
			drives, period = append(drives, d.ID()), id.DataPeriod{FromMs: min(period.FromMs, p.FromMs), ToMs: max(period.ToMs, p.ToMs)}
		}
	}
	if len(drives) == 0 {
		return len(pending) == 0
	}
	missing, err := check(ctx, drives, period)
	if err != nil {
		g.cfg.Logger.Debug("cannot check the recent shards of the drives; will retry", "error", err)
		return false
	}
	done = true
	for w, c := range pending {
		switch n, checked := missing[w.drive.ID()]; {
		case !checked:
			done = false
		case n > 0 && (c.missing == 0 || n < c.missing):
			// The repair queue does not show how many shards each object lacks, so the drive stays
			// unverified while the repair makes progress.
			c.missing, c.progressAt, done = n, time.Now(), false
			c.precaution.Store(false)
		case n > 0 && (time.Since(c.progressAt) < maxRepairStall || w.drive.MarkLostShards() != nil):
			done = false
		case w.check.CompareAndSwap(c, nil) && c.fromMs == 0:
			w.changed.Store(true) // the next start need not check all shards again
		}
	}
	return done
}

func (g *Guard) recentMs() int64 { return g.cfg.Now().Add(-recentWindow).UnixMilli() }

// periodFrom returns the period of the data IDs that a token with the given fromMs covers.
func (g *Guard) periodFrom(fromMs int64) id.DataPeriod {
	// If the clock was set back, the token's own interval must still be covered.
	latest := max(g.recentMs(), fromMs+2*tokenInterval.Milliseconds())
	return id.DataPeriod{FromMs: fromMs, ToMs: latest + 2*recentWindow.Milliseconds()}
}
