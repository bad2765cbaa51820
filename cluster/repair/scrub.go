package repair

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/cluster"
	"holdfast/cluster/upkeep"
	"holdfast/erasure/fanout"
	"holdfast/internal/beat"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// ScrubProgress describes the progress of this node's scrub.
type Scrubbing struct {
	Running bool
	Deep    bool
	Began   time.Time
	Done    float64 // completed fraction of this node's share, from 0 to 1
}

// scrubState is shared between the scrub loop and the callers that start or query a scrub. It is
// guarded by Repairer.mu.
type scrubbing struct {
	Scrubbing
	wanted, wantedDeep bool   // the next scrub should start immediately
	stopResumed        func() // cancels the running scrub; nil unless it was resumed after a restart
}

// Scrub starts a scrub unless one that is at least as thorough is already running. A deep scrub
// also reads every object that does not require a customer key.
func (r *Repairer) Scrub(deep bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.scrubs
	if s.stopResumed != nil { // A resumed scrub may already be past the shards that were lost in the restart.
		s.stopResumed()
	} else if s.Running && (s.Deep || !deep) {
		return
	}
	s.wanted, s.wantedDeep = true, s.wantedDeep || deep
	beat.Poke(r.scrb)
}

// ScrubProgress returns the progress of the current scrub. A scrub that has been requested counts
// as running.
func (r *Repairer) Scrubbing() Scrubbing {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.scrubs.Scrubbing
	if s.Running = s.Running || r.scrubs.wanted; s.Running && s.Began.IsZero() {
		s.Began = r.cfg.Now()
	}
	return s
}

const (
	// scrubRetryDelay is the delay before an incomplete scrub is repeated. A scrub can be
	// incomplete, for example, because a drive was being reopened.
	repeatAfter = 10 * time.Second
	// retryBackoffFactor is the delay after two consecutive incomplete scrubs, as a multiple of the
	// scrub's duration. The delay is long because a drive can be offline for days.
	repeatRest = 9
	// scrubStartupDelay is the time after startup before an interrupted or overdue scrub runs,
	// since other nodes may still be starting.
	resumeAfter = 5 * time.Minute
	// checkpointInterval is how often a scrub saves its position, which limits the work repeated
	// after a restart.
	saveEvery = time.Minute
)

// scrubPosition holds the progress of a node's scrub and its results so far.
type scrubPosition struct {
	DueMs int64 `json:"due_ms,omitempty"` // start of the next scrub in Unix milliseconds; set between scrubs
	Deep  bool  `json:"deep,omitempty"`
	// groups assigned at the start; the assignment may differ after a restart
	Share     []uint32 `json:"share,omitempty"`
	Group     uint32   `json:"group,omitempty"` // current group; lower ones are done, and 0 means not started
	After     []byte   `json:"after,omitempty"` // last completed data ID in Group
	Failed    bool     `json:"failed,omitempty"`
	Unread    int64    `json:"unread,omitempty"`
	Undecided int64    `json:"undecided,omitempty"`
	Objects   Objects  `json:"objects,omitzero"`
	Standing  standing `json:"standing,omitzero"`

	savedAt time.Time
}

// unresolvedFindings counts the problems found by earlier scrubs. They are reported until a
// complete scrub no longer finds them. Only a deep scrub can clear the count of corrupt objects.
type standing struct {
	Undecided int64 `json:"undecided,omitempty"`
	Damaged   int64 `json:"damaged,omitempty"`
}

func (r *Repairer) scrubName() string {
	nodes := r.fleet().View.Nodes
	if i := slices.IndexFunc(nodes, func(n cluster.NodeView) bool { return n.Local }); i >= 0 {
		return "scrub-" + nodes[i].ID.String()
	}
	return "scrub-"
}

// checkpointScrub saves the scrub position. All damage found before pos must already be on the
// repair queues.
func (r *Repairer) saveScrub(ctx context.Context, at *scrubPosition) {
	st := r.Stats()
	at.Standing, at.savedAt = standing{st.Undecided, st.Objects.Damaged}, r.cfg.Now()
	r.count(func(s *Stats) { at.Unread, at.Undecided, at.Objects = s.Unread, s.Undecided, s.Objects })
	if ctx.Err() == nil { // a canceled scrub may have skipped shards
		r.save(ctx, r.scrubName(), at)
	}
}

// scheduleFirstScrub returns the position and the delay of the first scrub after startup.
func (r *Repairer) firstScrub(ctx context.Context, every time.Duration) (at scrubPosition, next time.Duration) {
	// Run a node's first scrub early, with jitter so that nodes started together do not scrub at
	// the same time.
	next = every/2 + rand.N(every/4+1)
	at, err := load[scrubPosition](ctx, r.cfg.Metadata, r.scrubName())
	// Requested scrubs also wait for the load, or they would overwrite earlier findings.
	for err != nil && wait(ctx, interval, nil) {
		at, err = load[scrubPosition](ctx, r.cfg.Metadata, r.scrubName())
	}
	r.count(func(*Stats) { r.standing = at.Standing }) // findings persist across restarts
	if r.cfg.ScrubInterval < 0 {
		return scrubPosition{}, next
	}
	due := time.UnixMilli(at.DueMs).Sub(r.cfg.Now())
	// Otherwise the interval was shortened or the clock was wrong.
	if at.Group != 0 || at.DueMs != 0 && due <= every {
		return at, max(due, min(resumeAfter, next))
	}
	r.saveScrub(ctx, &scrubPosition{DueMs: r.cfg.Now().Add(next).UnixMilli()})
	return at, next
}

func (r *Repairer) scrubLoop(ctx context.Context) {
	every := r.cfg.ScrubInterval
	if every < 0 {
		every = 100 * 365 * 24 * time.Hour // scrub only on request
	}
	at, next := r.firstScrub(ctx, every)
	for inVain := false; wait(ctx, next, r.scrb); {
		run, stop := context.WithCancel(ctx)
		r.mu.Lock()
		select {
		case <-r.scrb: // this scrub also satisfies a pending request
		default:
		}
		s := &r.scrubs
		if s.wanted || !slices.Contains(at.Share, at.Group) {
			at = scrubPosition{Deep: s.wantedDeep || at.Deep}
		} else {
			s.stopResumed = stop
		}
		s.Scrubbing = Scrubbing{Running: true, Deep: at.Deep, Began: r.cfg.Now()}
		s.wanted, s.wantedDeep = false, false
		r.mu.Unlock()
		whole := r.scrubFrom(run, &at)
		stop()
		r.mu.Lock()
		if next = every; !whole {
			next = min(every, repeatAfter)
			if inVain {
				next = min(every, max(repeatAfter, repeatRest*r.cfg.Now().Sub(s.Began)))
			}
		}
		inVain = !whole
		s.Scrubbing, s.stopResumed = Scrubbing{}, nil
		r.mu.Unlock()
		at = scrubPosition{DueMs: r.cfg.Now().Add(next).UnixMilli(), Deep: at.Deep && !whole}
		r.saveScrub(ctx, &at)
	}
}

// scrubFrom verifies and compares all shards in the groups assigned to this node, starting at pos
// and advancing it. It reports whether everything could be read.
func (r *Repairer) scrubFrom(ctx context.Context, at *scrubPosition) bool {
	begin, before, resumed := r.cfg.Now(), r.Stats(), at.Group != 0
	r.count(func(s *Stats) {
		r.standing, s.Undecided, s.Unread, s.Objects = standing{before.Undecided, before.Objects.Damaged}, at.Undecided, at.Unread, at.Objects
	})
	if !resumed {
		at.DueMs = begin.UnixMilli()
		r.saveScrub(ctx, at) // Overwrite the old position, so that a restart does not resume an earlier scrub.
		at.DueMs, at.Failed = 0, !r.scrubMetadata(ctx)
		at.Share = r.share()
	} else {
		r.cfg.Logger.Info("resuming scrub after restart", "group", at.Group, "deep", at.Deep)
	}
	for n, group := range at.Share {
		if group < at.Group {
			continue
		} else if group > at.Group {
			at.Group, at.After = group, nil
		}
		report := func(part float64) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.scrubs.Done = (float64(n) + part) / float64(len(at.Share))
		}
		if err := r.scrubGroup(ctx, at, report); ctx.Err() != nil {
			return false
		} else if err != nil {
			at.Failed = true
			r.cfg.Logger.Warn("scrub of a metadata group failed; retrying soon", "group", group, "error", err)
		}
	}
	if ctx.Err() != nil {
		return false
	}
	st := r.Stats()
	took := r.cfg.Now().Sub(begin).Round(time.Millisecond).String()
	r.Kick()
	whole := !at.Failed && st.Unread == 0 && st.Objects.Unread == 0
	r.count(func(s *Stats) { s.Incomplete = !whole })
	if !whole {
		r.cfg.Logger.Warn("scrub could not read all data; retrying soon", "took", took, "unread", st.Unread, "unread_objects", st.Objects.Unread)
		return false
	}
	r.count(func(s *Stats) {
		s.Scrubs, s.LastScrub, s.Resumed, r.standing.Undecided = s.Scrubs+1, r.cfg.Now(), resumed, 0
		if at.Deep {
			r.standing.Damaged = 0
		}
	})
	r.cfg.Logger.Info("scrub completed", "took", took, "shards", st.Verified-before.Verified, "bad", st.Damaged-before.Damaged, "wrong", st.Wrong-before.Wrong, "undecided", r.Stats().Undecided)
	return true
}

// assignedGroups returns the groups that this node scrubs. Groups are assigned to nodes by group
// number. Assigning them by leadership could skip or duplicate a group when its leader changes, and
// assigning them by liveness would depend on each node's own view. The groups of an offline node
// are scrubbed when it returns, or by the other nodes after --repair-after.
func (r *Repairer) share() []uint32 {
	view := r.fleet().View
	storing := map[id.Node]bool{}
	for i := range view.Drives {
		d := &view.Drives[i]
		if there := d.State == metapb.Drive_ACTIVE || d.State == metapb.Drive_DRAINING; there && (d.Alive || r.awayFor(d.ID) < r.repairAfter()) {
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

// scrubMetadata verifies the metadata on this node's drives and reports whether it succeeded.
func (r *Repairer) scrubMetadata(ctx context.Context) (whole bool) {
	whole = true
	for _, drive := range r.cfg.Local() {
		if r.cfg.ScrubDrive == nil || drive.Status().Out {
			continue
		}
		d := drive.Status().ID
		if err := r.cfg.ScrubDrive(ctx, d); err != nil && ctx.Err() == nil {
			whole = false
			r.count(func(st *Stats) { st.Damaged++ })
			r.cfg.Logger.Error("metadata on a drive is corrupt and could not be rebuilt; check the disk (the next scrub will retry)", "drive", d, "error", err)
		}
	}
	return whole
}

// scrubGroup scrubs the data of one group, starting at pos, and queues any damaged data for repair.
func (r *Repairer) scrubGroup(ctx context.Context, at *scrubPosition, report func(part float64)) error {
	group, share := at.Group, 1.0
	if at.Deep && r.cfg.ReadObjects != nil {
		share = 0.5
	}
	var undecided []*metapb.DataRecord
	var tasks sync.WaitGroup
	flush := func() error {
		tasks.Wait()
		return r.queueReports(ctx, group)
	}
	slots := make(chan struct{}, r.cfg.parallel)
	_, err := upkeep.Each(ctx, r.cfg.Metadata, group, from(at.After, upkeep.ScanData(id.Drive{})), func(d *metapb.DataRecord) error {
		slots <- struct{}{}
		tasks.Go(func() {
			defer func() { <-slots }()
			whole, decided := r.scrubData(ctx, d)
			r.mu.Lock()
			defer r.mu.Unlock()
			if !whole {
				r.reported[id.Data(d.DataId)] = struct{}{}
			}
			if !decided && len(undecided) < maxUndecided {
				undecided = append(undecided, d)
			}
		})
		report(share * placeOf(d.DataId))
		if r.cfg.Now().Sub(at.savedAt) < saveEvery {
			return ctx.Err()
		}
		if err := flush(); err != nil {
			return err
		}
		at.After = d.DataId
		r.saveScrub(ctx, at)
		return ctx.Err()
	})
	if err = cmp.Or(err, flush()); err != nil || share == 1 {
		return err
	}
	sink := pace(func(bytes float64) { r.rest(ctx, bytes) })
	objects, err := r.cfg.ReadObjects(ctx, group, sink, func(part float64) { report(share + (1-share)*part) })
	away := func(d cluster.DriveView) bool { return !r.isLost(d.ID) && !r.reachable(d.ID) }
	if slices.ContainsFunc(r.fleet().View.Drives, away) { // the intact shards may be on the offline drive
		objects.Unread, objects.Damaged = objects.Unread+objects.Damaged, 0
	}
	r.count(func(s *Stats) {
		s.Objects.Read += objects.Read
		s.Objects.Damaged += objects.Damaged
		s.Objects.Closed += objects.Closed
		s.Objects.Unread += objects.Unread
	})
	for _, d := range undecided { // Reading the objects may have identified and repaired the corrupt shards.
		if d = r.lookAgain(ctx, d); d != nil {
			if ref, refErr := upkeep.RefOf(d); refErr != nil {
				continue
			} else if found, checkErr := r.check(ctx, ref); checkErr != nil || found.blind {
				continue
			}
		}
		r.count(func(s *Stats) { s.Undecided-- })
	}
	return err
}

// maxUndecided is the maximum number of inconsistent data IDs per group that are checked again at
// the end of a deep scrub.
const maxUndecided = 10_000

// keyspaceFraction estimates the progress of an ordered scan that has reached the given data ID,
// from 0 to 1. It relies on the bytes after the group number being random.
func placeOf(data []byte) float64 {
	if len(data) != id.Size {
		return 0
	}
	return float64(binary.BigEndian.Uint64(data[4:12])) / math.MaxUint64
}

// reloadRecord returns the current version of a data record, or nil if the data has been deleted.
// Shards can be moved or deleted during a scrub.
func (r *Repairer) lookAgain(ctx context.Context, d *metapb.DataRecord) *metapb.DataRecord {
	a, err := r.cfg.Metadata.Ask(ctx, groupOf(d), &metapb.Query{Op: &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: [][]byte{d.DataId}}}})
	switch {
	case err != nil: // fall back to the known record
		return d
	case len(a.Data) != 1 || a.Data[0].GetPlacement() == nil:
		return nil
	}
	return a.Data[0]
}

// scrubData reads and compares the shards of a data ID. It returns intact as false if a shard needs
// to be rebuilt, and conclusive as false if the shards are inconsistent and the corrupt ones cannot
// be identified.
func (r *Repairer) scrubData(ctx context.Context, d *metapb.DataRecord) (whole, decided bool) {
	var (
		ref   fanout.Ref
		found findings
		err   error
	)
	for d != nil {
		if ref, err = upkeep.RefOf(d); err != nil {
			r.cfg.Logger.Error("invalid data record", "data", fmt.Sprintf("%x", d.DataId), "error", err)
			return true, true
		}
		if found, err = r.check(ctx, ref); ctx.Err() != nil {
			return true, true
		}
		if err == nil && len(found.bad) == 0 {
			break
		}
		was := d.Placement
		if d = r.lookAgain(ctx, d); d != nil && proto.Equal(d.Placement, was) {
			break
		}
	}
	if d == nil { // deleted in the meantime
		return true, true
	}
	r.count(func(s *Stats) {
		s.Verified += int64(len(ref.Drives) - len(found.silent) - found.alone)
		s.Damaged += int64(len(found.bad))
		s.Wrong += int64(len(found.wrong))
		if s.Unread += int64(len(found.silent) + found.alone); len(found.silent)+found.alone == 0 && found.blind && len(found.bad) <= ref.Layout.M {
			// They can be compared once the bad shards are rebuilt. Lost data is excluded because
			// it never can be.
			s.Unread += int64(len(ref.Drives))
		}
		if err != nil {
			s.Undecided++
		}
	})
	if err != nil {
		r.undecided(ref.Data, err)
	}
	r.rest(ctx, float64(ref.Layout.ShardLen())*float64(len(ref.Drives)*r.cfg.parallel))
	// Unplaceable data need not be queued, because it is found again when a drive is added. The
	// exception is data on a retired drive, which nothing else scans for.
	return len(found.bad) == 0 || len(found.bad) == r.stuck(d) && !slices.ContainsFunc(ref.Drives, r.isRetired), err == nil
}

// reportInconsistent marks data with inconsistent shards as suspect for readers, and logs an error.
func (r *Repairer) undecided(data id.Data, err error) {
	r.cfg.Doubt(data)
	r.cfg.Logger.Error("shards are inconsistent and too few remain to identify the corrupt ones; run \"holdfast admin scrub start --deep\" or read the object with its key",
		"data", data, "error", err)
}
