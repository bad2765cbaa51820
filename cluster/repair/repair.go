package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/node/sketch"
)

// Metadata is what repair needs of the metadata groups.
type Metadata = upkeep.Metadata

// Shards checks and rebuilds erasure-coded data.
type Shards interface {
	Look(ctx context.Context, ref fanout.Ref, i int, to *sketch.Sketch) error
	Compare(ref fanout.Ref, sketches []*sketch.Sketch) (wrong []int, err error)
	Rebuild(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error
	// Changed is called when shards were rebuilt that had wrong bytes: readers may remember those.
	Changed(data id.Data)
}

// Drives are the drives that this process reaches.
type Drives interface {
	Drive(d id.Drive) (node.Drive, bool)
	All() []node.Drive
}

// Placer orders the healthy drives for a data ID.
type Placer interface {
	Place(data id.Data, n int) (chosen, spares []id.Drive)
}

// Config is what a Repairer is made of.
type Config struct {
	Metadata Metadata
	Shards   Shards
	Drives   Drives
	Placer   Placer
	// Local are the drives of this node: those that the sweep walks. nil: all.
	Local func() []node.Drive
	// Layout says which drives there are, and which are lost.
	Layout upkeep.Layout
	// Groups has the metadata replicas, and says which groups are led here: only their queues are
	// worked.
	Groups Groups
	// RepairAfter is how long a drive that is just absent is waited for before its metadata
	// replicas go to others and it is given up. The cluster's settings go before. Default 15 min.
	RepairAfter time.Duration
	// ReclaimAfter is how long the shards of a deleted version stay at least, for readers that have
	// already found it. Default 1 min.
	ReclaimAfter time.Duration
	// Reading returns those of the data IDs that requests read now, on whatever node; an error if one cannot say. They stay
	// until nobody does. nil: nothing is read for longer than ReclaimAfter.
	Reading func(ctx context.Context, data []id.Data) ([]id.Data, error)
	// parallel is how many data IDs are repaired at the same time. Default 4: each keeps all its
	// drives busy.
	parallel int
	// ScrubInterval is the time between scrubs of everything. Default 7 days; negative: never.
	ScrubInterval time.Duration
	// scrubBytesPerSecond bounds the scrub's reading of each drive while all nodes scrub. Default 32 MiB/s.
	scrubBytesPerSecond int64
	// ReadObjects reads all objects of a group that need no key of a client, and verifies their checksums; for deep scrubs. It writes what it
	// reads to sink, which sets the pace. May be nil.
	ReadObjects func(ctx context.Context, group uint32, sink io.Writer, report func(part float64)) (Objects, error)
	// Doubt gets data whose shards contradict each other while it is undecided which are wrong: who reads it with its key can say.
	// May be nil.
	Doubt func(data id.Data)
	// ScrubDrive verifies what a drive keeps besides shards. May be nil.
	ScrubDrive func(ctx context.Context, d id.Drive) error
	Now        func() time.Time
	Logger     *slog.Logger
}

func (c *Config) validate() error {
	if c.Metadata == nil || c.Shards == nil || c.Drives == nil || c.Placer == nil || c.Layout == nil || c.Groups == nil {
		return fmt.Errorf("repair: Config needs Metadata, Shards, Drives, Placer, Layout and Groups")
	}
	c.RepairAfter = cmp.Or(c.RepairAfter, 15*time.Minute)
	c.ReclaimAfter = cmp.Or(c.ReclaimAfter, time.Minute)
	c.parallel = cmp.Or(c.parallel, 4)
	c.ScrubInterval = cmp.Or(c.ScrubInterval, 7*24*time.Hour)
	c.scrubBytesPerSecond = cmp.Or(c.scrubBytesPerSecond, 32<<20)
	if c.Local == nil {
		c.Local = c.Drives.All
	}
	if c.Doubt == nil {
		c.Doubt = func(id.Data) {}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

const (
	// interval is the time between looks at garbage lists and repair queues; a damage report or Kick looks at once.
	interval = 2 * time.Second
	// sweepInterval is the pause between rounds of the orphan sweep, and so the least time between its two questions.
	sweepInterval = 15 * time.Minute
	// sweepShardsPerSecond bounds the shards that the sweep asks about, per drive: the groups' leaders look each of them up.
	sweepShardsPerSecond = 2000
)

// Stats counts what was done since the start.
type Stats struct {
	Queued    int64   // data IDs on the repair queues, or waiting for a drive, at the last look; estimated for long queues
	Lost      int64   // data IDs with too few shards left; given-up data is included here, but not in Queued
	Disputed  int64   // those of them whose shards contradict each other
	Garbage   int64   // data IDs on the garbage lists at the last look
	Rebuilt   int64   // shards
	Failed    int64   // repairs that could not be done and wait for the next look
	Reclaimed int64   // data IDs whose shards were deleted
	Orphans   int64   // shards deleted by the sweep
	Verified  int64   // shards that a scrub has read
	Unread    int64   // shards that the last scrub could not read or compare, because their drives did not answer
	Damaged   int64   // shards found damaged or missing by the scrub
	Wrong     int64   // shards that were stored with wrong bytes: they contradict the others
	Undecided int64   // data IDs whose shards contradict each other, after the last scrub while it is undecided which are wrong
	Objects   Objects // that the last scrub has read, if it was a deep one; Damaged stands until the next deep one
	Scrubs    int64   // complete scrubs
	LastScrub time.Time
	Resumed   bool // that scrub began before the start
	// Incomplete: the last scrub ended without having read everything.
	Incomplete bool
}

// Objects counts what a deep scrub has read.
type Objects struct {
	Read    int64 `json:"read"`    // and found right, some of them after shards were rebuilt
	Damaged int64 `json:"damaged"` // whose bytes are not those of their checksum
	Closed  int64 `json:"closed"`  // that only a client's key opens
	Unread  int64 `json:"unread"`  // that could not be read now
}

// Repairer runs the loops of the package doc.
type Repairer struct {
	cfg  Config
	eye  upkeep.Eye
	kick chan struct{}
	scrb chan struct{}
	// nudged is when each group was last told to go on with its backlog; the reaper's own.
	nudged map[uint32]time.Time
	// warned is when each warning was last given; the watch's own.
	warned map[warning]time.Time
	scans  map[driveGroup]*scan // the worker's own
	// nothing is which repair queues are empty; the worker's own.
	nothing blanks
	held    upkeep.Held

	mu       sync.Mutex
	stats    Stats
	reported map[id.Data]struct{}  // damage that is not yet on a queue
	recent   map[id.Data]time.Time // those of the last minute
	// unverified has, by data ID, the shards that could not be read when others were rebuilt that nothing was compared with.
	unverified map[id.Data][]int
	queues     map[uint32]*queue
	takers     []id.Drive // the drives that took shards at the last look
	absent     absences
	scrubs     scrubbing
	standing   standing
	idleFrom   time.Time // Idle is false until then: the leaders may not know yet what was queued from here
	idle       bool      // the last look found no lost drive that records name
	looked     []uint32  // the groups that the last look was at
}

// maxReports bounds the readers' reports held in memory; the scrub finds what is dropped.
const maxReports = 10_000

// reportAgain is how long another report of the same data adds nothing: its repair is under way.
const reportAgain = time.Minute

// New makes a Repairer; Run starts it.
func New(cfg Config) (*Repairer, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	r := &Repairer{
		cfg: cfg, kick: make(chan struct{}, 1), scrb: make(chan struct{}, 1), nudged: map[uint32]time.Time{}, warned: map[warning]time.Time{}, nothing: blanks{},
		reported: map[id.Data]struct{}{}, recent: map[id.Data]time.Time{}, absent: absences{for_: map[id.Drive]time.Duration{}},
		scans: map[driveGroup]*scan{}, queues: map[uint32]*queue{},
	}
	r.eye.Layout = cfg.Layout
	return r, nil
}

// Run works until ctx ends, and no drive holds anything any more that was asked of it.
func (r *Repairer) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context){r.reapLoop, r.workLoop, r.scrubLoop, r.sweepLoop, r.watchLoop, r.replicaLoop} {
		wg.Go(func() { loop(ctx) })
	}
	wg.Wait()
	r.held.Wait()
}

// Damage reports a shard that a reader found bad. It never blocks.
func (r *Repairer) Damage(s node.Shard, d id.Drive, err error) {
	if g := s.Data.Group(); g == 0 || g > r.cfg.Metadata.Groups() { // no queue would take it
		return
	}
	now := r.cfg.Now()
	r.mu.Lock()
	at, known := r.recent[s.Data]
	known = known && now.Sub(at) < reportAgain && !errors.Is(err, fanout.ErrMended) // its repair may have waited for that
	if !known && len(r.reported) < maxReports {
		if len(r.recent) >= maxReports {
			clear(r.recent)
		}
		r.reported[s.Data], r.recent[s.Data] = struct{}{}, now
	}
	r.mu.Unlock()
	if !known {
		r.cfg.Logger.Warn("a shard is damaged or missing; rebuilding it", "shard", s, "drive", d, "error", err)
		r.Kick()
	}
}

// Kick makes the worker look now.
func (r *Repairer) Kick() { beat.Poke(r.kick) }

// Stats returns the counters.
func (r *Repairer) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.stats
	s.Undecided, s.Objects.Damaged = max(s.Undecided, r.standing.Undecided), max(s.Objects.Damaged, r.standing.Damaged)
	for _, q := range r.queues {
		s.Lost += max(q.overflow.lost, q.overflowBefore.lost) + q.waiting(errLost) + max(q.givenUp, q.givenUpBefore)
		s.Disputed += q.waiting(erasure.ErrContradiction)
	}
	return s
}

// Idle reports whether a complete look at the groups led here found nothing to repair, and no lost drive waits.
func (r *Repairer) Idle() bool {
	led := r.led()
	r.mu.Lock()
	defer r.mu.Unlock()
	unseen := slices.ContainsFunc(led, func(g uint32) bool { return !slices.Contains(r.looked, g) })
	if unseen { // this node has just become the leader
		r.Kick()
	}
	return !unseen && r.stats.Queued == 0 && len(r.reported) == 0 && r.idle && !r.cfg.Now().Before(r.idleFrom)
}

func (r *Repairer) count(f func(s *Stats)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.stats)
}

// wait returns false when ctx ended. It returns at once when early is poked.
func wait(ctx context.Context, d time.Duration, early <-chan struct{}) bool {
	select {
	case <-ctx.Done():
		return false
	case <-early:
		return true
	case <-time.After(d):
		return true
	}
}

// led are the object groups whose queues are worked here.
func (r *Repairer) led() []uint32 { return upkeep.Led(r.cfg.Groups, 1, r.cfg.Metadata.Groups()) }

func (r *Repairer) leads(group uint32) bool { return r.cfg.Groups.Leads(group) }

func (r *Repairer) keeper() upkeep.Keeper {
	return upkeep.Keeper{Metadata: r.cfg.Metadata, Drives: r.cfg.Drives, Held: &r.held, Now: r.cfg.Now, Logger: r.cfg.Logger}
}
