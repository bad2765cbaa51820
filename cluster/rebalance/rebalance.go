package rebalance

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// Rebalancer runs the background loops described in the package comment.
type Rebalancer struct {
	cfg       Config
	driveSets *shardmove.DriveSetCache
	kick      chan struct{}
	limiter   *jobs.RateLimiter
	leftovers *leftoverSet
	hung      shardmove.HungCalls
	surveys   map[uint32]surveyResult // last survey of each group that this node leads; accessed only by moveLoop
	// batchRecords counts the records scanned for the current batch. Only moveLoop accesses it.
	batchRecords int

	mu        sync.Mutex
	progress  Progress
	remaining map[id.Drive]Remaining
	crowded   map[uint32]int64 // per group
	meter     shardmove.RateMeter
	fullAt    map[id.Drive]time.Time // when each drive last rejected a shard as full
	busy      bool                   // a rebalance is in progress
	// shardCoverage identifies the cluster state and the groups that the shard counts in r.progress
	// refer to.
	shardCoverage   surveyCoverage
	reencodeMeter   shardmove.RateMeter
	reencodeResults map[uint32]reencodeResult // result of the last scan of each group
	reencoded       map[uint32]bool           // groups whose data was re-encoded since moveLoop last checked
}

// surveyCoverage identifies the cluster state and the groups for which progress counts are valid.
type surveyCoverage struct {
	key    shardmove.Fingerprint
	groups []uint32
}

func (c *surveyCoverage) isCurrent(key shardmove.Fingerprint, ledGroups []uint32) bool {
	return len(ledGroups) == 0 || c.key == key && isSubset(ledGroups, c.groups)
}

// isSubset reports whether every group in sub is also in super.
func isSubset(sub, super []uint32) bool {
	return !slices.ContainsFunc(sub, func(g uint32) bool { return !slices.Contains(super, g) })
}

// surveyResult is the result of the latest survey of a group.
type surveyResult struct {
	*surveyCounts
	key  shardmove.Fingerprint
	at   time.Time
	done bool // nothing can be moved until the fingerprint changes
}

// fullDriveBackoff is how long a drive is skipped after it reports that it is full.
const fullDriveBackoff = time.Minute

var (
	errNotLeader     = errors.New("rebalance: this node is no longer the group's leader")
	errLayoutChanged = errors.New("rebalance: the layout has changed")
)

// New creates a Rebalancer. Call Run to start it.
func New(cfg Config) (*Rebalancer, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	b := &Rebalancer{
		cfg: cfg, driveSets: &shardmove.DriveSetCache{Layout: cfg.Layout}, kick: make(chan struct{}, 1), leftovers: &leftoverSet{deleteAt: map[leftover]time.Time{}},
		surveys: map[uint32]surveyResult{}, remaining: map[id.Drive]Remaining{}, fullAt: map[id.Drive]time.Time{},
		reencodeResults: map[uint32]reencodeResult{}, reencoded: map[uint32]bool{},
	}
	b.limiter = &jobs.RateLimiter{Rate: b.rateLimit}
	return b, nil
}

// Run runs the background loops until ctx is done and all outstanding drive operations have
// returned.
func (r *Rebalancer) Run(ctx context.Context) {
	ctx = node.Background(ctx)
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context){r.moveLoop, r.leftoverLoop, r.retireLoop, r.reencodeLoop} {
		wg.Go(func() { loop(ctx) })
	}
	wg.Wait()
	r.hung.Wait()
}

// Wake triggers an immediate survey of all groups that this node leads.
func (r *Rebalancer) Wake() {
	wait.Signal(r.kick)
}

func (r *Rebalancer) coordinator() shardmove.Coordinator {
	return shardmove.Coordinator{Metadata: r.cfg.Metadata, Drives: r.cfg.Drives, HungCalls: &r.hung, Now: r.cfg.Now, Logger: r.cfg.Logger}
}

func (r *Rebalancer) settings() *metapb.Settings { return r.driveSets.Current().View.Settings }

func (r *Rebalancer) paused() bool { return r.settings().GetRebalancePaused() }

// rateLimit returns the configured transfer rate in bytes per second.
func (r *Rebalancer) rateLimit() int64 {
	if n := r.settings().GetRebalanceBytesPerSecond(); n > 0 {
		return int64(min(n, 1<<50))
	}
	return defaultBytesPerSecond
}

func (r *Rebalancer) leads(group uint32) bool { return r.cfg.Groups.IsLeader(group) }

// ledGroups returns the object groups that this node leads.
func (r *Rebalancer) ledGroups() []uint32 {
	return shardmove.LedGroups(r.cfg.Groups, meta.SystemGroup+1, r.cfg.Metadata.Groups())
}

// acceptsShardsFunc returns a function that reports whether a drive can currently receive a shard.
func (r *Rebalancer) acceptsShardsFunc(drives *shardmove.DriveSet) func(id.Drive) bool {
	return func(d id.Drive) bool {
		drive, ok := r.cfg.Drives.Drive(d)
		if !ok || !drives.AcceptsShards(d) || r.hung.IsHung(d) {
			return false
		}
		if st := drive.Status(); st.Out || st.ReadOnly {
			return false
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		at, full := r.fullAt[d]
		return !full || r.cfg.Now().Sub(at) >= fullDriveBackoff
	}
}

// moveLoop surveys groups and moves shards whenever a drive joins, leaves, returns or fills up. It
// retries unfinished work with backoff.
func (r *Rebalancer) moveLoop(ctx context.Context) {
	var retryAt time.Time
	failures := 0
	debounce := shardmove.Debouncer{}
	for ctx.Err() == nil {
		if key, ok := r.pollDebouncer(&debounce); ok {
			if debounce.Changed {
				retryAt, failures, debounce.Changed = time.Time{}, 0, false
			}
			if groups := r.groupsToSurvey(key); len(groups) > 0 && !r.cfg.Now().Before(retryAt) {
				if r.runRound(ctx, groups, key) {
					failures++
					retryAt = r.cfg.Now().Add(wait.Backoff(failures, minRetryInterval, maxRetryInterval))
				}
			}
		}
		select {
		case <-ctx.Done():
		case <-r.kick:
			clear(r.surveys)
			retryAt, failures, debounce.SkipWait = time.Time{}, 0, true
		case <-time.After(r.cfg.pollInterval):
		}
	}
}

// minRetryInterval is the initial delay before failed work is retried. The delay doubles with each
// failure.
const minRetryInterval = 10 * time.Second

// groupsToSurvey returns the groups that need a survey, among the groups that this node leads. The
// least recently surveyed group comes first, so that no group starves if rounds are interrupted
// repeatedly. groupsToSurvey also discards the results for groups that this node no longer leads.
func (r *Rebalancer) groupsToSurvey(current shardmove.Fingerprint) (groups []uint32) {
	led, paused, maxAge := r.ledGroups(), r.paused(), surveyInterval
	if f := r.driveSets.Current(); slices.ContainsFunc(f.View.Drives, func(d cluster.DriveView) bool { return f.Disposition(d.ID) == shardmove.Leaving }) {
		// Survey more often during a drain. A write that started before the drain may have stored a
		// shard on the draining drive after the last survey.
		maxAge = min(maxAge, maxRetryInterval)
	}
	r.expireCrowdedSurveys()
	for _, g := range led {
		s, ok := r.surveys[g]
		if upToDate := ok && s.key == current && r.cfg.Now().Sub(s.at) < maxAge && (s.done || paused); !upToDate {
			groups = append(groups, g)
		}
	}
	maps.DeleteFunc(r.surveys, func(g uint32, _ surveyResult) bool { return !slices.Contains(led, g) })
	slices.SortStableFunc(groups, func(x, y uint32) int { return r.surveys[x].at.Compare(r.surveys[y].at) })
	return groups
}

// expireCrowdedSurveys expires each survey that found crowded data in a group whose data has since
// been re-encoded. This is needed because re-encoding spreads the data without changing the
// fingerprint.
func (r *Rebalancer) expireCrowdedSurveys() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for g := range r.reencoded {
		if s, ok := r.surveys[g]; ok && s.crowded > 0 {
			s.at = time.Time{}
			r.surveys[g] = s
		}
	}
	clear(r.reencoded)
}

// runRound surveys groups in batches and moves their shards, until nothing is left to move. It
// reports whether the caller should retry later even if the cluster does not change.
func (r *Rebalancer) runRound(ctx context.Context, groups []uint32, key shardmove.Fingerprint) (retry bool) {
	for len(groups) > 0 && ctx.Err() == nil {
		n, found, err := r.survey(ctx, groups, key)
		if err != nil {
			return !errors.Is(err, errLayoutChanged)
		}
		batch := groups[:n]
		groups = groups[n:]
		r.updateProgress(key, groups)
		if found.movable == 0 || r.paused() {
			retry = retry || found.blocked > 0 // a move is waiting for another shard of its data to be repaired
			continue
		}
		switch moved, err := r.moveGroups(ctx, batch, key); {
		case err != nil:
			return !errors.Is(err, errLayoutChanged)
		case moved == 0:
			retry = true
		default:
			groups = append(groups, batch...)
		}
	}
	return retry
}

// updateProgress recomputes the progress counters from the latest surveys. The pending groups have
// not been surveyed in this round yet, so their outdated results are ignored.
func (r *Rebalancer) updateProgress(key shardmove.Fingerprint, pending []uint32) {
	t := newSurveyCounts()
	outdated := func(g uint32) bool {
		return slices.Contains(pending, g) && (r.surveys[g].key != key || !r.surveys[g].done)
	}
	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(r.surveys)), outdated)
	for _, g := range groups {
		t.add(r.surveys[g].surveyCounts)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	p := &r.progress
	if !r.busy && t.shards > 0 {
		p.MovedShards, p.MovedBytes, p.MinBytes = 0, 0, 0
		r.cfg.Logger.Info("moving shards to balance the drives", "shards", t.shards, "bytes", t.bytes, "least_bytes", t.minBytesToMove(), "without_a_drive", t.shards-t.movable)
	}
	busy := t.shards > 0 || r.busy && slices.ContainsFunc(pending, outdated)
	if r.busy && !busy {
		r.cfg.Logger.Info("all shards are in place", "moved_shards", p.MovedShards, "moved_bytes", p.MovedBytes, "least_bytes", p.MinBytes)
	}
	// MinBytes is taken from the first survey of a rebalance. A new rebalance starts whenever the
	// fingerprint or the set of groups changes.
	if t.shards > 0 && (!r.busy || key != r.shardCoverage.key || !slices.Equal(groups, r.shardCoverage.groups)) {
		p.MinBytes = p.MovedBytes + t.minBytesToMove()
	}
	r.busy = busy
	p.Scanned = t.scanned
	r.shardCoverage = surveyCoverage{key, groups}
	p.LeftShards, p.LeftBytes, p.WaitingShards = t.shards, t.bytes, t.shards-t.movable
	r.remaining, r.crowded = t.remaining, map[uint32]int64{}
	for g := range r.surveys {
		r.crowded[g] = r.surveys[g].crowded
	}
}

// recordMove updates the progress counters after a shard has moved.
func (r *Rebalancer) recordMove(m relocation, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := &r.progress
	p.MovedShards++
	p.MovedBytes += bytes
	p.LeftShards = max(0, p.LeftShards-1)
	p.LeftBytes = max(0, p.LeftBytes-bytes)
	l := r.remaining[m.from]
	r.remaining[m.from] = Remaining{Shards: max(0, l.Shards-1), Bytes: max(0, l.Bytes-bytes)}
	r.meter.Add(r.cfg.Now(), bytes)
}

func (r *Rebalancer) currentFingerprint() shardmove.Fingerprint {
	drives := r.driveSets.Current()
	return drives.Fingerprint(r.acceptsShardsFunc(drives))
}

func (r *Rebalancer) pollDebouncer(d *shardmove.Debouncer) (key shardmove.Fingerprint, stable bool) {
	drives := r.driveSets.Current()
	return d.Poll(drives, r.acceptsShardsFunc(drives), r.cfg.Now())
}
