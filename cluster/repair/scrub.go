package repair

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/internal/id"
	"holdfast/internal/wait"
	"holdfast/proto/metapb"
)

// ScrubProgress describes the progress of this node's scrub.
type ScrubProgress struct {
	Running bool
	Deep    bool
	Began   time.Time
	Done    float64 // completed fraction of this node's share, from 0 to 1
	// BytesPerSecond is the rate limit per drive.
	BytesPerSecond int64
	// Overrun is set if the running scrub is too slow to finish within the scrub interval.
	Overrun bool
}

// scrubber verifies the shards of this node's share of the groups.
type scrubber struct {
	*shared
	repairer *Repairer // checks the shards of a data ID, and repairs the damage
	wake     chan struct{}

	// These fields are accessed only by the job's steps.
	scheduled      bool          // the saved position has been loaded
	next           scrubPosition // where the next scrub starts
	lastIncomplete bool

	// The remaining fields are guarded by mu.
	progress                 ScrubProgress
	unresolved               unresolvedFindings
	requested, requestedDeep bool // the next scrub should start immediately
	// stopAutomatic cancels the running scrub. It is nil if that scrub was started by a request.
	stopAutomatic func()
}

func (r *scrubber) job() jobs.Job {
	return jobs.Job{
		Name: "scrub", Unit: "shard", Scope: jobs.Node, Interval: pollInterval, StallAfter: minEstimateTime,
		Paused: func() bool { return r.driveSet().View.Settings.GetScrubPaused() },
		Start:  func(uint32) jobs.Task { return jobs.Task{Step: r.step, Wake: r.wake} },
	}
}

// Scrub starts a scrub, unless a requested scrub that is at least as thorough is already running. A
// deep scrub also reads every object that does not require a customer key.
func (r *Repairer) Scrub(deep bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.scrubber
	// Cancel a periodic, resumed or repeated scrub. It relies on checks that may be weeks old.
	if s.stopAutomatic != nil {
		s.stopAutomatic()
	} else if s.progress.Running && (s.progress.Deep || !deep) {
		return
	}
	s.requested, s.requestedDeep = true, s.requestedDeep || deep
	wait.Signal(s.wake)
}

// ScrubProgress returns the progress of the current scrub. A scrub that has been requested counts
// as running.
func (r *Repairer) ScrubProgress() ScrubProgress {
	rate := r.scrubber.driveScrubRate()
	period := r.scrubber.scrubPeriod()
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.scrubber.progress
	if s.Running = s.Running || r.scrubber.requested; s.Running && s.Began.IsZero() {
		s.Began = r.cfg.Now()
	}
	elapsed := r.cfg.Now().Sub(s.Began)
	s.BytesPerSecond = rate
	s.Overrun = s.Running && r.cfg.ScrubInterval >= 0 && elapsed >= minEstimateTime && elapsed.Seconds() > s.Done*period.Seconds()
	return s
}

const (
	// scrubRetryDelay is the delay before an incomplete scrub is repeated. A scrub can be
	// incomplete, for example, because a drive was being reopened.
	scrubRetryDelay = 10 * time.Second
	// retryBackoffFactor determines the delay after two consecutive incomplete scrubs. The delay is
	// this factor times the duration of the last scrub. It is long because a drive can be offline
	// for days.
	retryBackoffFactor = 9
	// scrubStartupDelay is how long a node waits after startup before it runs an interrupted or
	// overdue scrub. The delay gives the other nodes time to start.
	scrubStartupDelay = 5 * time.Minute
	// checkpointInterval is how often a scrub saves its position. It limits the work that is
	// repeated after a restart.
	checkpointInterval = time.Minute
	// minEstimateTime is how long a scrub must run before its duration is estimated. An earlier
	// estimate would be unreliable, because a scrub first verifies the metadata, which does not
	// count as progress.
	minEstimateTime = 6 * time.Hour
	// minPauseDivisor determines the minimum pause between periodic scrubs. The pause is the scrub
	// interval divided by this value.
	minPauseDivisor = 10
)

// scrubPosition holds the progress of a node's scrub and its results so far.
type scrubPosition struct {
	DueMs int64     `json:"due_ms,omitempty"` // start of the next scrub in Unix milliseconds; set between scrubs
	Deep  bool      `json:"deep,omitempty"`
	Began time.Time `json:"began,omitzero"`
	// Requested is the start time of the original requested scrub, which this scrub may be resuming
	// or repeating. It is zero for a periodic scrub.
	Requested time.Time `json:"requested,omitzero"`
	Passing   bool      `json:"passing,omitempty"` // the drives' passes have started, but no group has
	// Share lists the groups that were assigned to this node when the scrub started. The assignment
	// may be different after a restart.
	Share         []uint32           `json:"share,omitempty"`
	Group         uint32             `json:"group,omitempty"`   // current group; lower ones are done, and 0 means not started
	After         []byte             `json:"after,omitempty"`   // last completed data ID in Group
	Records       int64              `json:"records,omitempty"` // number of data IDs up to After
	Failed        bool               `json:"failed,omitempty"`
	Unread        int64              `json:"unread,omitempty"`
	Undecided     int64              `json:"undecided,omitempty"`
	Unrecoverable int64              `json:"unrecoverable,omitempty"`
	Objects       ObjectCounts       `json:"objects,omitzero"`
	Standing      unresolvedFindings `json:"standing,omitzero"`

	savedAt time.Time
	passes  map[id.Drive]drivePass // nil if the scrub does not use passes
}

// resumable reports whether the position belongs to an interrupted scrub.
func (p *scrubPosition) resumable() bool { return p.Passing || slices.Contains(p.Share, p.Group) }

// unresolvedFindings counts the problems found by earlier scrubs. A problem is reported until a
// scrub completes without finding it. Only a deep scrub can clear the count of corrupt objects.
type unresolvedFindings struct {
	Undecided int64 `json:"undecided,omitempty"`
	Damaged   int64 `json:"damaged,omitempty"`
}

func (r *scrubber) positionName() string {
	nodes := r.driveSet().View.Nodes
	if i := slices.IndexFunc(nodes, func(n cluster.NodeView) bool { return n.Local }); i >= 0 {
		return "scrub-" + nodes[i].ID.String()
	}
	return "scrub-"
}

// checkpointScrub saves the scrub position. All damage found before pos must already be on the
// repair queues.
func (r *scrubber) checkpointScrub(ctx context.Context, pos *scrubPosition) {
	st := r.repairer.Stats()
	pos.Standing, pos.savedAt = unresolvedFindings{st.Undecided, st.Objects.Damaged}, r.cfg.Now()
	r.updateStats(func(s *Stats) {
		pos.Unread, pos.Undecided, pos.Unrecoverable, pos.Objects = s.Unread, s.Undecided, s.Unrecoverable, s.Objects
	})
	if ctx.Err() == nil { // a canceled scrub may have skipped shards
		newPosition[*scrubPosition](r.cfg.Metadata, r.positionName()).Save(ctx, pos)
	}
}

// schedule loads the saved position, and returns the delay of the first scrub after startup.
func (r *scrubber) schedule(ctx context.Context) (time.Duration, error) {
	pos, err := newPosition[scrubPosition](r.cfg.Metadata, r.positionName()).Load(ctx)
	if err != nil {
		return 0, err
	}
	r.updateStats(func(*Stats) { r.unresolved = pos.Standing }) // findings persist across restarts
	// Run a node's first scrub early, with jitter so that nodes started together do not scrub at
	// the same time.
	period := r.scrubPeriod()
	delay := period/2 + rand.N(period/4+1)
	if r.cfg.ScrubInterval < 0 {
		return delay, nil
	}
	r.next = pos
	due := time.UnixMilli(pos.DueMs).Sub(r.cfg.Now())
	// Ignore a due time that is more than one period away. It means that the interval was shortened
	// or the clock was wrong.
	if pos.Group != 0 || pos.Passing || pos.DueMs != 0 && due <= period {
		return max(due, min(scrubStartupDelay, delay)), nil
	}
	r.checkpointScrub(ctx, &scrubPosition{DueMs: r.cfg.Now().Add(delay).UnixMilli()})
	return delay, nil
}

// step runs one scrub, and schedules the next. The first successful step only loads the saved
// position. Even a requested scrub waits for that, because it would overwrite the earlier findings.
func (r *scrubber) step(ctx context.Context) error {
	if !r.scheduled {
		delay, err := r.schedule(ctx)
		if err != nil {
			return err
		}
		if r.scheduled = true; r.repairer.ScrubProgress().Running {
			delay = 0
		}
		jobs.RunAgainIn(ctx, delay)
		return nil
	}
	run, stop := context.WithCancel(ctx)
	defer stop()
	began, every := r.cfg.Now(), r.scrubPeriod()
	pos := r.begin(began, stop)
	err := r.scrubFrom(run, &pos)
	r.updateStats(func(*Stats) { r.progress, r.stopAutomatic = ScrubProgress{}, nil })
	r.next = scrubPosition{Deep: pos.Deep, Requested: pos.Requested}
	delay := min(every, scrubRetryDelay)
	if err == nil {
		r.next, delay = scrubPosition{}, max(every-r.cfg.Now().Sub(pos.Began), every/minPauseDivisor)
	} else if r.lastIncomplete {
		delay = min(every, max(scrubRetryDelay, retryBackoffFactor*r.cfg.Now().Sub(began)))
	}
	r.lastIncomplete, r.next.DueMs = err != nil, r.cfg.Now().Add(delay).UnixMilli()
	r.checkpointScrub(ctx, &r.next)
	jobs.RunAgainIn(ctx, delay)
	return err
}

// begin marks a scrub as running, and returns the position at which it starts. stop cancels it.
func (r *scrubber) begin(now time.Time, stop func()) scrubPosition {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.wake: // this scrub also satisfies a pending request
	default:
	}
	pos := r.next
	if r.requested {
		pos = scrubPosition{Deep: r.requestedDeep || pos.Deep, Requested: now}
	} else if r.stopAutomatic = stop; !pos.resumable() {
		pos = scrubPosition{Deep: pos.Deep, Requested: pos.Requested}
	}
	if pos.Began.IsZero() || pos.Began.After(now) {
		pos.Began = now
	}
	r.progress = ScrubProgress{Running: true, Deep: pos.Deep, Began: pos.Began}
	r.requested, r.requestedDeep = false, false
	return pos
}

// scrubFrom verifies and compares all shards in the groups assigned to this node. It starts at pos
// and updates pos as it proceeds. It returns an error unless all data could be read.
func (r *scrubber) scrubFrom(ctx context.Context, pos *scrubPosition) error {
	jobs.Advance(ctx, 0)
	defer jobs.SetProgress(ctx, 0, 0)
	begin, before, resumed := r.cfg.Now(), r.repairer.Stats(), pos.resumable()
	r.updateStats(func(s *Stats) {
		r.unresolved = unresolvedFindings{before.Undecided, before.Objects.Damaged}
		s.Undecided, s.Unread, s.Unrecoverable = pos.Undecided, pos.Unread, pos.Unrecoverable
		if pos.Deep { // an automatic scrub can start before a client has read the counts of a deep one
			s.Objects = pos.Objects
		}
	})
	if !resumed {
		pos.DueMs = begin.UnixMilli()
		r.checkpointScrub(ctx, pos) // Overwrite the old position, so that a restart does not resume an earlier scrub.
		pos.DueMs, pos.Failed = 0, !r.scrubMetadata(ctx)
		pos.Share = r.assignedGroups()
	} else {
		r.cfg.Logger.Info("resuming scrub after restart", "group", pos.Group, "deep", pos.Deep)
	}
	var total int64 // a node's share is about as large as its drives
	for _, d := range r.cfg.LocalDrives() {
		total += d.Status().Shards
	}
	setProgress := func(done float64) {
		r.updateStats(func(*Stats) { r.progress.Done = done })
		jobs.SetProgress(ctx, int64(done*float64(total)), total)
	}
	if pos.Passing = pos.Group == 0; pos.Passing {
		r.checkpointScrub(ctx, pos)
	}
	passShare := 0.0
	if pos.passes = r.runPasses(ctx, pos, func(part float64) { setProgress(passProgressShare * part) }); pos.passes != nil {
		passShare = passProgressShare
	}
	pos.Passing = false
	for n, group := range pos.Share {
		if group < pos.Group {
			continue
		} else if group > pos.Group {
			pos.Group, pos.After, pos.Records = group, nil, 0
		}
		report := func(part float64) {
			setProgress(passShare + (1-passShare)*(float64(n)+part)/float64(len(pos.Share)))
		}
		if err := r.scrubGroup(ctx, pos, report); ctx.Err() != nil {
			break
		} else if err != nil {
			pos.Failed = true
			jobs.Warn(ctx, fmt.Errorf("group %d: %w", group, err))
		}
	}
	if ctx.Err() != nil {
		return jobs.ErrInterrupted
	}
	st := r.repairer.Stats()
	r.repairer.Wake()
	r.repairer.pruneUnreadable()
	complete := !pos.Failed && st.Unread == 0 && (!pos.Deep || st.Objects.Unread == 0)
	r.updateStats(func(s *Stats) { s.Incomplete = !complete })
	if !complete {
		return fmt.Errorf("cannot read all data and metadata; %d shards and %d objects were not read", st.Unread, st.Objects.Unread)
	}
	r.updateStats(func(s *Stats) {
		s.Scrubs, s.LastScrub, s.Resumed, r.unresolved.Undecided = s.Scrubs+1, r.cfg.Now(), resumed, 0
		if pos.Deep {
			r.unresolved.Damaged, s.HasDeepScrub = 0, true
		}
	})
	r.cfg.Logger.Info("scrub completed", "took", r.cfg.Now().Sub(begin).Round(time.Millisecond).String(), "shards", st.Verified-before.Verified,
		"bad", st.Damaged-before.Damaged, "wrong", st.Inconsistent-before.Inconsistent, "undecided", r.repairer.Stats().Undecided)
	return nil
}

// assignedGroups returns the groups that this node scrubs. The groups of an offline node are
// scrubbed when it returns, or by the other nodes after --repair-after.
//
// The assignment is based on the group number. It is not based on leadership, because a leader
// change could cause a group to be skipped or scrubbed twice. Nor is it based on liveness, because
// each node has its own view of which nodes are alive.
func (r *scrubber) assignedGroups() []uint32 {
	view := r.driveSet().View
	storing := map[id.Node]bool{}
	for i := range view.Drives {
		d := &view.Drives[i]
		if inUse := d.State == metapb.Drive_ACTIVE || d.State == metapb.Drive_DRAINING; inUse && (d.Alive || r.repairer.Downtime(d.ID) < r.repairer.RepairAfter()) {
			storing[d.Node] = true
		}
	}
	nodes := slices.DeleteFunc(slices.Clone(view.Nodes), func(n cluster.NodeView) bool { return !storing[n.ID] })
	slices.SortFunc(nodes, func(a, b cluster.NodeView) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	var groups []uint32
	for g := uint32(1); g <= r.cfg.Metadata.Groups(); g++ {
		if len(nodes) == 0 || nodes[int(g)%len(nodes)].Local {
			groups = append(groups, g)
		}
	}
	return groups
}

// maxMetadataScrubs is the number of drives whose metadata a node verifies concurrently. Together
// they read about 1 GB per second.
const maxMetadataScrubs = 8

// scrubMetadata verifies the metadata on this node's drives and reports whether it succeeded.
func (r *scrubber) scrubMetadata(ctx context.Context) bool {
	var tasks errgroup.Group
	tasks.SetLimit(maxMetadataScrubs)
	for _, drive := range r.cfg.LocalDrives() {
		if r.cfg.ScrubDrive == nil || drive.Status().Out {
			continue
		}
		tasks.Go(func() error {
			d := drive.Status().ID
			err := r.cfg.ScrubDrive(ctx, d)
			if err == nil || ctx.Err() != nil {
				return nil //nolint:nilerr // a canceled scrub has found no damage
			}
			if drive.Status().Out { // the drive's own status gives the reason, such as a missing mount
				return err
			}
			r.updateStats(func(st *Stats) { st.Damaged++ })
			r.cfg.Logger.Error("metadata on a drive is corrupt and could not be rebuilt; check the disk", "drive", d, "error", err)
			return err
		})
	}
	return tasks.Wait() == nil
}
