package repair

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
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
}

// scrubState is shared between the scrub loop and the callers that start or query a scrub. It is
// guarded by Repairer.mu.
type scrubState struct {
	ScrubProgress
	requested, requestedDeep bool   // the next scrub should start immediately
	stopResumed              func() // cancels the running scrub; nil unless it was resumed after a restart
}

// Scrub starts a scrub, unless an equally or more thorough scrub is already running. A deep scrub
// also reads every object that does not require a customer key.
func (r *Repairer) Scrub(deep bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.scrubs
	// Cancel a scrub that was resumed after a restart. Shards that it checked before the restart
	// may have been lost since.
	if s.stopResumed != nil {
		s.stopResumed()
	} else if s.Running && (s.Deep || !deep) {
		return
	}
	s.requested, s.requestedDeep = true, s.requestedDeep || deep
	wait.Signal(r.scrubSignal)
}

// ScrubProgress returns the progress of the current scrub. A scrub that has been requested counts
// as running.
func (r *Repairer) ScrubProgress() ScrubProgress {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.scrubs.ScrubProgress
	if s.Running = s.Running || r.scrubs.requested; s.Running && s.Began.IsZero() {
		s.Began = r.cfg.Now()
	}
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
)

// scrubPosition holds the progress of a node's scrub and its results so far.
type scrubPosition struct {
	DueMs int64 `json:"due_ms,omitempty"` // start of the next scrub in Unix milliseconds; set between scrubs
	Deep  bool  `json:"deep,omitempty"`
	// Share lists the groups that were assigned to this node when the scrub started. The assignment
	// may be different after a restart.
	Share     []uint32           `json:"share,omitempty"`
	Group     uint32             `json:"group,omitempty"`   // current group; lower ones are done, and 0 means not started
	After     []byte             `json:"after,omitempty"`   // last completed data ID in Group
	Records   int64              `json:"records,omitempty"` // number of data IDs up to After
	Failed    bool               `json:"failed,omitempty"`
	Unread    int64              `json:"unread,omitempty"`
	Undecided int64              `json:"undecided,omitempty"`
	Objects   ObjectCounts       `json:"objects,omitzero"`
	Standing  unresolvedFindings `json:"standing,omitzero"`

	savedAt time.Time
}

// unresolvedFindings counts the problems found by earlier scrubs. A problem is reported until a
// scrub completes without finding it. Only a deep scrub can clear the count of corrupt objects.
type unresolvedFindings struct {
	Undecided int64 `json:"undecided,omitempty"`
	Damaged   int64 `json:"damaged,omitempty"`
}

func (r *Repairer) scrubPositionName() string {
	nodes := r.driveSet().View.Nodes
	if i := slices.IndexFunc(nodes, func(n cluster.NodeView) bool { return n.Local }); i >= 0 {
		return "scrub-" + nodes[i].ID.String()
	}
	return "scrub-"
}

// checkpointScrub saves the scrub position. All damage found before pos must already be on the
// repair queues.
func (r *Repairer) checkpointScrub(ctx context.Context, pos *scrubPosition) {
	st := r.Stats()
	pos.Standing, pos.savedAt = unresolvedFindings{st.Undecided, st.Objects.Damaged}, r.cfg.Now()
	r.updateStats(func(s *Stats) { pos.Unread, pos.Undecided, pos.Objects = s.Unread, s.Undecided, s.Objects })
	if ctx.Err() == nil { // a canceled scrub may have skipped shards
		r.savePosition(ctx, r.scrubPositionName(), pos)
	}
}

// scheduleFirstScrub returns the position and the delay of the first scrub after startup.
func (r *Repairer) scheduleFirstScrub(ctx context.Context, period time.Duration) (pos scrubPosition, delay time.Duration) {
	// Run a node's first scrub early, with jitter so that nodes started together do not scrub at
	// the same time.
	delay = period/2 + rand.N(period/4+1)
	pos, err := loadPosition[scrubPosition](ctx, r.cfg.Metadata, r.scrubPositionName())
	// Retry until the saved position is loaded. Even a scrub that an operator requested has to
	// wait, because it would otherwise overwrite the earlier findings.
	for err != nil && sleepOrWake(ctx, pollInterval, nil) {
		pos, err = loadPosition[scrubPosition](ctx, r.cfg.Metadata, r.scrubPositionName())
	}
	r.updateStats(func(*Stats) { r.unresolved = pos.Standing }) // findings persist across restarts
	if r.cfg.ScrubInterval < 0 {
		return scrubPosition{}, delay
	}
	due := time.UnixMilli(pos.DueMs).Sub(r.cfg.Now())
	// Ignore a due time that is more than one period away. It means that the interval was shortened
	// or the clock was wrong.
	if pos.Group != 0 || pos.DueMs != 0 && due <= period {
		return pos, max(due, min(scrubStartupDelay, delay))
	}
	r.checkpointScrub(ctx, &scrubPosition{DueMs: r.cfg.Now().Add(delay).UnixMilli()})
	return pos, delay
}

func (r *Repairer) scrubLoop(ctx context.Context) {
	every := r.cfg.ScrubInterval
	if every < 0 {
		every = 100 * 365 * 24 * time.Hour // scrub only on request
	}
	pos, next := r.scheduleFirstScrub(ctx, every)
	for lastIncomplete := false; sleepOrWake(ctx, next, r.scrubSignal); {
		run, stop := context.WithCancel(ctx)
		r.mu.Lock()
		select {
		case <-r.scrubSignal: // this scrub also satisfies a pending request
		default:
		}
		s := &r.scrubs
		if s.requested || !slices.Contains(pos.Share, pos.Group) {
			pos = scrubPosition{Deep: s.requestedDeep || pos.Deep}
		} else {
			s.stopResumed = stop
		}
		s.ScrubProgress = ScrubProgress{Running: true, Deep: pos.Deep, Began: r.cfg.Now()}
		s.requested, s.requestedDeep = false, false
		r.mu.Unlock()
		complete := r.scrubFrom(run, &pos)
		stop()
		r.mu.Lock()
		if next = every; !complete {
			next = min(every, scrubRetryDelay)
			if lastIncomplete {
				next = min(every, max(scrubRetryDelay, retryBackoffFactor*r.cfg.Now().Sub(s.Began)))
			}
		}
		lastIncomplete = !complete
		s.ScrubProgress, s.stopResumed = ScrubProgress{}, nil
		r.mu.Unlock()
		pos = scrubPosition{DueMs: r.cfg.Now().Add(next).UnixMilli(), Deep: pos.Deep && !complete}
		r.checkpointScrub(ctx, &pos)
	}
}

// scrubFrom verifies and compares all shards in the groups assigned to this node. It starts at pos
// and updates pos as it proceeds. It reports whether all data could be read.
func (r *Repairer) scrubFrom(ctx context.Context, pos *scrubPosition) bool {
	begin, before, resumed := r.cfg.Now(), r.Stats(), pos.Group != 0
	r.updateStats(func(s *Stats) {
		r.unresolved, s.Undecided, s.Unread, s.Objects = unresolvedFindings{before.Undecided, before.Objects.Damaged}, pos.Undecided, pos.Unread, pos.Objects
	})
	if !resumed {
		pos.DueMs = begin.UnixMilli()
		r.checkpointScrub(ctx, pos) // Overwrite the old position, so that a restart does not resume an earlier scrub.
		pos.DueMs, pos.Failed = 0, !r.scrubMetadata(ctx)
		pos.Share = r.assignedGroups()
	} else {
		r.cfg.Logger.Info("resuming scrub after restart", "group", pos.Group, "deep", pos.Deep)
	}
	for n, group := range pos.Share {
		if group < pos.Group {
			continue
		} else if group > pos.Group {
			pos.Group, pos.After, pos.Records = group, nil, 0
		}
		report := func(part float64) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.scrubs.Done = (float64(n) + part) / float64(len(pos.Share))
		}
		if err := r.scrubGroup(ctx, pos, report); ctx.Err() != nil {
			return false
		} else if err != nil {
			pos.Failed = true
			r.cfg.Logger.Warn("cannot scrub a metadata group; will retry", "group", group, "error", err)
		}
	}
	if ctx.Err() != nil {
		return false
	}
	st := r.Stats()
	took := r.cfg.Now().Sub(begin).Round(time.Millisecond).String()
	r.Wake()
	complete := !pos.Failed && st.Unread == 0 && st.Objects.Unread == 0
	r.updateStats(func(s *Stats) { s.Incomplete = !complete })
	if !complete {
		r.cfg.Logger.Warn("cannot read all data during the scrub; will retry", "took", took, "unread", st.Unread, "unread_objects", st.Objects.Unread)
		return false
	}
	r.updateStats(func(s *Stats) {
		s.Scrubs, s.LastScrub, s.Resumed, r.unresolved.Undecided = s.Scrubs+1, r.cfg.Now(), resumed, 0
		if pos.Deep {
			r.unresolved.Damaged = 0
		}
	})
	r.cfg.Logger.Info("scrub completed", "took", took, "shards", st.Verified-before.Verified, "bad", st.Damaged-before.Damaged, "wrong", st.Inconsistent-before.Inconsistent, "undecided", r.Stats().Undecided)
	return true
}

// assignedGroups returns the groups that this node scrubs. The groups of an offline node are
// scrubbed when it returns, or by the other nodes after --repair-after.
//
// The assignment is based on the group number. It is not based on leadership, because a leader
// change could cause a group to be skipped or scrubbed twice. Nor is it based on liveness, because
// each node has its own view of which nodes are alive.
func (r *Repairer) assignedGroups() []uint32 {
	view := r.driveSet().View
	storing := map[id.Node]bool{}
	for i := range view.Drives {
		d := &view.Drives[i]
		if inUse := d.State == metapb.Drive_ACTIVE || d.State == metapb.Drive_DRAINING; inUse && (d.Alive || r.downtime(d.ID) < r.repairAfter()) {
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
func (r *Repairer) scrubMetadata(ctx context.Context) (ok bool) {
	ok = true
	for _, drive := range r.cfg.LocalDrives() {
		if r.cfg.ScrubDrive == nil || drive.Status().Out {
			continue
		}
		d := drive.Status().ID
		if err := r.cfg.ScrubDrive(ctx, d); err != nil && ctx.Err() == nil {
			ok = false
			r.updateStats(func(st *Stats) { st.Damaged++ })
			r.cfg.Logger.Error("metadata on a drive is corrupt and could not be rebuilt; check the disk", "drive", d, "error", err)
		}
	}
	return ok
}

// scrubGroup scrubs the data of one group, starting at pos, and queues any damaged data for repair.
func (r *Repairer) scrubGroup(ctx context.Context, pos *scrubPosition, reportProgress func(part float64)) error {
	group, share := pos.Group, 1.0
	if pos.Deep && r.cfg.ReadObjects != nil {
		share = 0.5
	}
	expected := r.estimateRecordsPerGroup()
	var undecided []*metapb.DataRecord
	var tasks errgroup.Group
	tasks.SetLimit(r.cfg.concurrency)
	flush := func() error {
		_ = tasks.Wait()
		return r.queueReports(ctx, group)
	}
	_, err := shardmove.EachRecord(ctx, r.cfg.Metadata, group, scanStartingAfter(pos.After, shardmove.NewDataScan(id.Drive{})), func(d *metapb.DataRecord) error {
		tasks.Go(func() error {
			intact, decided := r.scrubData(ctx, d)
			r.mu.Lock()
			defer r.mu.Unlock()
			if !intact {
				r.reported[id.Data(d.DataId)] = struct{}{}
			}
			if !decided && len(undecided) < maxUndecided {
				undecided = append(undecided, d)
			}
			return nil
		})
		pos.Records++
		reportProgress(share * min(1, float64(pos.Records)/expected))
		if r.cfg.Now().Sub(pos.savedAt) < checkpointInterval {
			return ctx.Err()
		}
		if err := flush(); err != nil {
			return err
		}
		pos.After = d.DataId
		r.checkpointScrub(ctx, pos)
		return ctx.Err()
	})
	if err = cmp.Or(err, flush()); err != nil || share == 1 {
		return err
	}
	sink := throttledSink(func(bytes float64) { r.throttleScrub(ctx, bytes) })
	objects, err := r.cfg.ReadObjects(ctx, group, sink, func(part float64) { reportProgress(share + (1-share)*part) })
	isOffline := func(d cluster.DriveView) bool { return !r.isLost(d.ID) && !r.reachable(d.ID) }
	if slices.ContainsFunc(r.driveSet().View.Drives, isOffline) { // the intact shards may be on the offline drive
		objects.Unread, objects.Damaged = objects.Unread+objects.Damaged, 0
	}
	r.updateStats(func(s *Stats) {
		s.Objects.Read += objects.Read
		s.Objects.Damaged += objects.Damaged
		s.Objects.Closed += objects.Closed
		s.Objects.Unread += objects.Unread
	})
	for _, d := range undecided { // Reading the objects may have identified and repaired the corrupt shards.
		if d = r.reloadRecord(ctx, d); d != nil {
			if ref, refErr := shardmove.RefFromRecord(d); refErr != nil {
				continue
			} else if found, checkErr := r.checkAllShards(ctx, ref); checkErr != nil || found.tooFewToCompare {
				continue
			}
		}
		r.updateStats(func(s *Stats) { s.Undecided-- })
	}
	return err
}

// maxUndecided is the maximum number of inconsistent data IDs per group that are checked again at
// the end of a deep scrub.
const maxUndecided = 10_000

// estimateRecordsPerGroup estimates the number of data records in a group from the number of shards
// on all drives. The result is at least 1.
func (r *Repairer) estimateRecordsPerGroup() float64 {
	view, shards := r.driveSet().View, int64(0)
	for i := range view.Drives {
		shards += view.Drives[i].Status.Shards
	}
	return max(1, float64(shards)/float64(max(1, view.Scheme.Shards()))/float64(r.cfg.Metadata.Groups()))
}

// reloadRecord returns the current version of a data record, or nil if the data has been deleted.
// Shards can be moved or deleted during a scrub.
func (r *Repairer) reloadRecord(ctx context.Context, rec *metapb.DataRecord) *metapb.DataRecord {
	a, err := r.cfg.Metadata.Query(ctx, groupOfRecord(rec), &metapb.Query{Op: &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: [][]byte{rec.DataId}}}})
	switch {
	case err != nil: // fall back to the known record
		return rec
	case len(a.Data) != 1 || a.Data[0].GetPlacement() == nil:
		return nil
	}
	return a.Data[0]
}

// scrubData reads and compares the shards of a data ID. The intact result is false if a shard needs
// to be rebuilt. The conclusive result is false if the shards are inconsistent and the corrupt ones
// cannot be identified.
func (r *Repairer) scrubData(ctx context.Context, rec *metapb.DataRecord) (intact, conclusive bool) {
	var (
		ref   fanout.Ref
		found checkResult
		err   error
	)
	for rec != nil {
		if ref, err = shardmove.RefFromRecord(rec); err != nil {
			r.cfg.Logger.Error("invalid data record", "data", fmt.Sprintf("%x", rec.DataId), "error", err)
			return true, true
		}
		if found, err = r.checkAllShards(ctx, ref); ctx.Err() != nil {
			return true, true
		}
		if err == nil && len(found.bad) == 0 {
			break
		}
		oldPlacement := rec.Placement
		if rec = r.reloadRecord(ctx, rec); rec != nil && proto.Equal(rec.Placement, oldPlacement) {
			break
		}
	}
	if rec == nil { // deleted in the meantime
		return true, true
	}
	r.updateStats(func(s *Stats) {
		s.Verified += int64(len(ref.Drives) - len(found.unreachable) - found.notCompared)
		s.Damaged += int64(len(found.bad))
		s.Inconsistent += int64(len(found.inconsistent))
		if s.Unread += int64(len(found.unreachable) + found.notCompared); len(found.unreachable)+found.notCompared == 0 && found.tooFewToCompare && len(found.bad) <= ref.Layout.M {
			// Count the shards as unread, because they can be compared once the bad shards are
			// rebuilt. Lost data is not counted, because its shards can never be compared.
			s.Unread += int64(len(ref.Drives))
		}
		if err != nil {
			s.Undecided++
		}
	})
	if err != nil {
		r.reportInconsistent(ref.Data, err)
	}
	r.throttleScrub(ctx, float64(ref.Layout.ShardLen())*float64(len(ref.Drives)*r.cfg.concurrency))
	// There is no need to queue data that is waiting for a target drive, because it is found again
	// when a drive is added. Data on a retired drive must be queued, because no other scan would
	// find it.
	return len(found.bad) == 0 || len(found.bad) == r.countUnplaceable(rec) && !slices.ContainsFunc(ref.Drives, r.isRetired), err == nil
}

// reportInconsistent logs an error for data whose shards are inconsistent, and marks the data as
// suspect so that readers check it.
func (r *Repairer) reportInconsistent(data id.Data, err error) {
	r.cfg.MarkSuspect(data)
	r.cfg.Logger.Error("shards are inconsistent and too few remain to identify the corrupt ones; run \"holdfast admin scrub start --deep\" or read the object with its key",
		"data", data, "error", err)
}
