package rebalance

import (
	"context"
	"errors"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/upkeep"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Rebalancer runs the background loops described in the package comment.
type Rebalancer struct {
	cfg   Config
	eye   *upkeep.Eye
	kick  chan struct{}
	pace  *pacer
	old   *leftovers
	hung  upkeep.Held
	seed  maphash.Seed        // seed for fingerprints
	known map[uint32]surveyed // last survey of each group that this node leads; accessed only by moveLoop
	// batchRecords counts the records scanned for the current batch. Only moveLoop accesses it.
	looked int

	mu           sync.Mutex
	progress     Progress
	left         map[id.Drive]Left
	crowded      map[uint32]int64 // per group
	replicasLeft map[id.Drive]int64
	meter        meter
	refused      map[id.Drive]time.Time // when each drive last rejected a shard as full
	busy         bool                   // a rebalance is in progress
	told         told                   // scope of the shard counts in progress
	replicasTold told                   // scope of the replica counts in progress
}

// surveyCoverage identifies the cluster state and the groups for which progress counts are valid.
type told struct {
	key    situation
	groups []uint32
}

func (t *told) holds(key situation, led []uint32) bool {
	return len(led) == 0 || t.key == key && among(led, t.groups)
}

// isSubset reports whether every group in sub is also in super.
func among(some, others []uint32) bool {
	return !slices.ContainsFunc(some, func(g uint32) bool { return !slices.Contains(others, g) })
}

// surveyResult is the result of the latest survey of a group.
type surveyed struct {
	*tally
	key     situation
	at      time.Time
	settled bool // nothing can be moved until the fingerprint changes
}

// fullDriveBackoff is how long a drive is skipped after it reports that it is full.
const refusedFor = time.Minute

var (
	errNotLed  = errors.New("rebalance: this node no longer leads the group")
	errChanged = errors.New("rebalance: the layout has changed")
)

// New creates a Rebalancer. Call Run to start it.
func New(cfg Config) (*Rebalancer, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	b := &Rebalancer{
		cfg: cfg, eye: &upkeep.Eye{Layout: cfg.Layout}, kick: make(chan struct{}, 1), old: &leftovers{all: map[leftover]time.Time{}},
		known: map[uint32]surveyed{}, left: map[id.Drive]Left{}, replicasLeft: map[id.Drive]int64{}, refused: map[id.Drive]time.Time{},
	}
	b.pace, b.seed = &pacer{rate: b.limit}, maphash.MakeSeed()
	return b, nil
}

// Run runs the background loops until ctx is done and all outstanding drive operations have
// returned.
func (b *Rebalancer) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context){b.moveLoop, b.leftoverLoop, b.retireLoop, b.replicaLoop} {
		wg.Go(func() { loop(ctx) })
	}
	wg.Wait()
	b.hung.Wait()
}

// Kick triggers an immediate survey of all groups that this node leads.
func (b *Rebalancer) Kick() {
	beat.Poke(b.kick)
}

func (b *Rebalancer) keeper() upkeep.Keeper {
	return upkeep.Keeper{Metadata: b.cfg.Metadata, Drives: b.cfg.Drives, Held: &b.hung, Now: b.cfg.Now, Logger: b.cfg.Logger}
}

func (b *Rebalancer) settings() *metapb.Settings { return b.eye.Fleet().View.Settings }

func (b *Rebalancer) paused() bool { return b.settings().GetRebalancePaused() }

// rateLimit returns the configured transfer rate in bytes per second.
func (b *Rebalancer) limit() int64 {
	if n := b.settings().GetRebalanceBytesPerSecond(); n > 0 {
		return int64(min(n, 1<<50))
	}
	return bytesPerSecond
}

func (b *Rebalancer) leads(group uint32) bool { return b.cfg.Groups.Leads(group) }

// ledGroups returns the object groups that this node leads.
func (b *Rebalancer) led() []uint32 { return b.ledFrom(meta.SystemGroup + 1) }

func (b *Rebalancer) ledFrom(first uint32) []uint32 {
	return upkeep.Led(b.cfg.Groups, first, b.cfg.Metadata.Groups())
}

// acceptsShardsFunc returns a function that reports whether a drive can currently receive a shard.
func (b *Rebalancer) takes(f *upkeep.Fleet) func(id.Drive) bool {
	return func(d id.Drive) bool {
		drive, ok := b.cfg.Drives.Drive(d)
		if !ok || !f.Takes(d) || b.hung.By(d) {
			return false
		}
		if st := drive.Status(); st.Out || st.ReadOnly {
			return false
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		at, full := b.refused[d]
		return !full || b.cfg.Now().Sub(at) >= refusedFor
	}
}

// moveLoop surveys groups and moves shards whenever a drive joins, leaves, returns or fills up. It
// retries unfinished work with backoff.
func (b *Rebalancer) moveLoop(ctx context.Context) {
	var again time.Time
	var delay time.Duration
	steady := steady{}
	for ctx.Err() == nil {
		if key, ok := steady.look(b); ok {
			if steady.changed {
				again, delay, steady.changed = time.Time{}, 0, false
			}
			if groups := b.unsettled(key); len(groups) > 0 && !b.cfg.Now().Before(again) {
				if b.round(ctx, groups, key) {
					delay = min(interval, max(firstDelay, 2*delay))
					again = b.cfg.Now().Add(delay)
				}
			}
		}
		select {
		case <-ctx.Done():
		case <-b.kick:
			clear(b.known)
			again, delay, steady.now = time.Time{}, 0, true
		case <-time.After(b.cfg.poll):
		}
	}
}

// minRetryInterval is the initial delay before failed work is retried. The delay doubles with each
// failure.
const firstDelay = 10 * time.Second

// debouncer detects when the cluster has been unchanged for debounceDelay, or for
// newDriveDebounceDelay after drives were added.
type steady struct {
	key     situation
	now     bool // skip the delay on the next poll
	changed bool // the cluster has changed since it was last stable
	// drive hashes when the cluster was last stable or an existing drive changed; nil before the
	// first poll
	base   map[id.Drive]uint64
	until  time.Time // end of the current delay
	latest time.Time // end of the wait regardless of further changes; zero while stable
}

func (s *steady) look(b *Rebalancer) (situation, bool) {
	p, now := b.pictureNow(), b.cfg.Now()
	switch {
	case s.base == nil || p.key != s.key && !p.extends(s.base):
		s.base, s.until, s.changed = p.drives, now.Add(settle), true
	case p.key != s.key:
		s.changed = true
		if wait := now.Add(settleNew); wait.After(s.until) {
			s.until = wait
		}
	}
	if now.Before(s.until) && s.latest.IsZero() {
		s.latest = now.Add(maxSettle)
	}
	calm := !now.Before(s.until) || !now.Before(s.latest)
	if calm {
		s.base, s.until, s.latest = p.drives, now, time.Time{}
	}
	ok := calm || s.now
	s.key, s.now = p.key, false
	return s.key, ok
}

// groupsToSurvey returns the groups led by this node that need a survey. The least recently
// surveyed group comes first, so that repeatedly interrupted rounds starve no group. It also
// discards the results for groups that this node no longer leads.
func (b *Rebalancer) unsettled(now situation) (groups []uint32) {
	led, paused, again := b.led(), b.paused(), surveyInterval
	if f := b.eye.Fleet(); slices.ContainsFunc(f.View.Drives, func(d cluster.DriveView) bool { return f.Fate(d.ID) == upkeep.Leaves }) {
		// A write that started before the drain may have referenced the drive since the last
		// survey.
		again = min(again, interval)
	}
	for _, g := range led {
		s, ok := b.known[g]
		if rests := ok && s.key == now && b.cfg.Now().Sub(s.at) < again && (s.settled || paused); !rests {
			groups = append(groups, g)
		}
	}
	maps.DeleteFunc(b.known, func(g uint32, _ surveyed) bool { return !slices.Contains(led, g) })
	slices.SortStableFunc(groups, func(x, y uint32) int { return b.known[x].at.Compare(b.known[y].at) })
	return groups
}

// runRound surveys groups in batches and moves their shards, until no survey finds anything left to
// move. It reports whether work remains that should be retried even if the cluster does not change.
func (b *Rebalancer) round(ctx context.Context, groups []uint32, key situation) (failed bool) {
	for len(groups) > 0 && ctx.Err() == nil {
		n, found, err := b.survey(ctx, groups, key)
		if err != nil {
			return !errors.Is(err, errChanged)
		}
		batch := groups[:n]
		groups = groups[n:]
		b.begin(key, groups)
		if found.movable == 0 || b.paused() {
			failed = failed || found.held > 0 // a move is waiting for another shard of its data to be repaired
			continue
		}
		switch moved, err := b.move(ctx, batch, key); {
		case err != nil:
			return !errors.Is(err, errChanged)
		case moved == 0:
			failed = true
		default:
			groups = append(groups, batch...)
		}
	}
	return failed
}

// updateProgress recomputes the progress counters from the latest surveys. It excludes outdated
// surveys of the groups in pending.
func (b *Rebalancer) begin(key situation, toCome []uint32) {
	t := newTally()
	outdated := func(g uint32) bool {
		return slices.Contains(toCome, g) && (b.known[g].key != key || !b.known[g].settled)
	}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(b.known)), outdated)
	for _, g := range groups {
		t.add(b.known[g].tally)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	p := &b.progress
	if !b.busy && t.shards > 0 {
		p.MovedShards, p.MovedBytes, p.LeastBytes = 0, 0, 0
		b.cfg.Logger.Info("moving shards to balance the drives", "shards", t.shards, "bytes", t.bytes, "least_bytes", t.least(), "without_a_drive", t.shards-t.movable)
	}
	busy := t.shards > 0 || b.busy && slices.ContainsFunc(toCome, outdated)
	if b.busy && !busy {
		b.cfg.Logger.Info("all shards are in place", "moved_shards", p.MovedShards, "moved_bytes", p.MovedBytes, "least_bytes", p.LeastBytes)
	}
	// MinBytes comes from the first survey of a rebalance. A different fingerprint or set of groups
	// counts as a new rebalance.
	if t.shards > 0 && (!b.busy || key != b.told.key || !slices.Equal(groups, b.told.groups)) {
		p.LeastBytes = p.MovedBytes + t.least()
	}
	b.busy = busy
	p.Scanned = t.scanned
	b.told = told{key, groups}
	p.LeftShards, p.LeftBytes, p.WaitingShards = t.shards, t.bytes, t.shards-t.movable
	b.left, b.crowded = t.left, map[uint32]int64{}
	for g := range b.known {
		b.crowded[g] = b.known[g].crowded
	}
}

// recordMove updates the progress counters after a shard has moved.
func (b *Rebalancer) relocated(m relocation, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := &b.progress
	p.MovedShards++
	p.MovedBytes += bytes
	p.LeftShards = max(0, p.LeftShards-1)
	p.LeftBytes = max(0, p.LeftBytes-bytes)
	l := b.left[m.from]
	b.left[m.from] = Left{Shards: max(0, l.Shards-1), Bytes: max(0, l.Bytes-bytes)}
	b.meter.add(b.cfg.Now(), bytes)
}
