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

// Scrubbing is how far the scrub of this node is.
type Scrubbing struct {
	Running bool
	Deep    bool
	Began   time.Time
	Done    float64 // share of what this node looks at: 0 to 1
}

// scrubbing is what the scrub shares with those who start it and ask about it; Repairer.mu guards it.
type scrubbing struct {
	Scrubbing
	wanted, wantedDeep bool   // the next one is to begin at once
	stopResumed        func() // ends the one that runs, if it began before the start of this process
}

// Scrub starts a scrub, unless one is running that does as much. A deep one also reads every object that needs no key of a client.
func (r *Repairer) Scrub(deep bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.scrubs
	if s.stopResumed != nil { // what was lost at the restart may lie behind it
		s.stopResumed()
	} else if s.Running && (s.Deep || !deep) {
		return
	}
	s.wanted, s.wantedDeep = true, s.wantedDeep || deep
	beat.Poke(r.scrb)
}

// Scrubbing tells how far the scrub is. One that was asked for counts as running.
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
	// repeatAfter is how long after its end a scrub is repeated that could not read everything, as while a drive was opened again.
	repeatAfter = 10 * time.Second
	// repeatRest is how many times as long as it took there is a rest after the second one in a row: a drive may be away for days.
	repeatRest = 9
	// resumeAfter is how long after a start a scrub goes on, or one begins that is overdue: the other nodes may be starting, too.
	resumeAfter = 5 * time.Minute
	// saveEvery is how much of a scrub a restart repeats.
	saveEvery = time.Minute
)

// scrubPosition is how far the scrub of a node is, and what the part behind it has left open.
type scrubPosition struct {
	DueMs     int64    `json:"due_ms,omitempty"` // between scrubs: when the next begins, in Unix milliseconds
	Deep      bool     `json:"deep,omitempty"`
	Share     []uint32 `json:"share,omitempty"` // the groups that it began with: they may be dealt otherwise after a restart
	Group     uint32   `json:"group,omitempty"` // those below it are done; 0: none was begun
	After     []byte   `json:"after,omitempty"` // the last data ID that is done in Group
	Failed    bool     `json:"failed,omitempty"`
	Unread    int64    `json:"unread,omitempty"`
	Undecided int64    `json:"undecided,omitempty"`
	Objects   Objects  `json:"objects,omitzero"`
	Standing  standing `json:"standing,omitzero"`

	savedAt time.Time
}

// standing is what scrubs have found, until a later one has read everything without finding it. Of damaged objects only a deep one can tell.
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

// saveScrub writes down a position. All that is bad before it must be on the repair queues.
func (r *Repairer) saveScrub(ctx context.Context, at *scrubPosition) {
	st := r.Stats()
	at.Standing, at.savedAt = standing{st.Undecided, st.Objects.Damaged}, r.cfg.Now()
	r.count(func(s *Stats) { at.Unread, at.Undecided, at.Objects = s.Unread, s.Undecided, s.Objects })
	if ctx.Err() == nil { // else shards may have been passed over
		r.save(ctx, r.scrubName(), at)
	}
}

// firstScrub is where the first scrub after a start begins, and after how long.
func (r *Repairer) firstScrub(ctx context.Context, every time.Duration) (at scrubPosition, next time.Duration) {
	// The first one of a node comes earlier, and nodes that start together do not all scrub at once.
	next = every/2 + rand.N(every/4+1)
	at, err := load[scrubPosition](ctx, r.cfg.Metadata, r.scrubName())
	for err != nil && wait(ctx, interval, nil) { // a scrub that is asked for waits, too: it would overwrite what earlier ones have found
		at, err = load[scrubPosition](ctx, r.cfg.Metadata, r.scrubName())
	}
	r.count(func(*Stats) { r.standing = at.Standing }) // a restart heals nothing
	if r.cfg.ScrubInterval < 0 {
		return scrubPosition{}, next
	}
	due := time.UnixMilli(at.DueMs).Sub(r.cfg.Now())
	if at.Group != 0 || at.DueMs != 0 && due <= every { // else the interval was longer, or the clock wrong
		return at, max(due, min(resumeAfter, next))
	}
	r.saveScrub(ctx, &scrubPosition{DueMs: r.cfg.Now().Add(next).UnixMilli()})
	return at, next
}

func (r *Repairer) scrubLoop(ctx context.Context) {
	every := r.cfg.ScrubInterval
	if every < 0 {
		every = 100 * 365 * 24 * time.Hour // only when asked
	}
	at, next := r.firstScrub(ctx, every)
	for inVain := false; wait(ctx, next, r.scrb); {
		run, stop := context.WithCancel(ctx)
		r.mu.Lock()
		select {
		case <-r.scrb: // this scrub is the answer to that, too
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

// scrubFrom has every shard of this node's share of the groups read and verified, and compares the shards of each data ID with each other. It reports
// whether everything was read. It begins at a position, and moves that.
func (r *Repairer) scrubFrom(ctx context.Context, at *scrubPosition) bool {
	begin, before, resumed := r.cfg.Now(), r.Stats(), at.Group != 0
	r.count(func(s *Stats) {
		r.standing, s.Undecided, s.Unread, s.Objects = standing{before.Undecided, before.Objects.Damaged}, at.Undecided, at.Unread, at.Objects
	})
	if !resumed {
		at.DueMs = begin.UnixMilli()
		r.saveScrub(ctx, at) // a restart must not go on with an older one instead
		at.DueMs, at.Failed = 0, !r.scrubMetadata(ctx)
		at.Share = r.share()
	} else {
		r.cfg.Logger.Info("going on with the scrub that a restart interrupted", "group", at.Group, "deep", at.Deep)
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
			r.cfg.Logger.Warn("the scrub of a metadata group failed; it is repeated soon", "group", group, "error", err)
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
		r.cfg.Logger.Warn("scrub ended, but not everything could be read; it is repeated soon", "took", took, "unread", st.Unread, "unread_objects", st.Objects.Unread)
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

// share is the groups that this node scrubs. The nodes divide them by their number, and not by who leads them: a leader may change in the middle,
// and then nobody would look at the group, or two. Nor by who responds, of which each node has its own view: the share of one that is away is
// looked at when it is back, and by the others once it has been away for --repair-after.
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

// scrubMetadata verifies what the drives of this node keep besides shards.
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
			r.cfg.Logger.Error("metadata on a drive is corrupt and could not be rebuilt; check the disk. The next scrub tries again", "drive", d, "error", err)
		}
	}
	return whole
}

// scrubGroup looks at the data of a group from a position on. What is bad goes on its repair queue.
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
	if slices.ContainsFunc(r.fleet().View.Drives, away) { // the right shards may be there
		objects.Unread, objects.Damaged = objects.Unread+objects.Damaged, 0
	}
	r.count(func(s *Stats) {
		s.Objects.Read += objects.Read
		s.Objects.Damaged += objects.Damaged
		s.Objects.Closed += objects.Closed
		s.Objects.Unread += objects.Unread
	})
	for _, d := range undecided { // their objects may have told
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

// maxUndecided bounds the data IDs of a group that are looked at once more at the end of a deep scrub.
const maxUndecided = 10_000

// placeOf is how far a walk in order has come that is at a data ID: behind the group's number, they are random.
func placeOf(data []byte) float64 {
	if len(data) != id.Size {
		return 0
	}
	return float64(binary.BigEndian.Uint64(data[4:12])) / math.MaxUint64
}

// lookAgain is a data record as it is now: shards are moved and deleted while they are scrubbed. Nil if it is gone.
func (r *Repairer) lookAgain(ctx context.Context, d *metapb.DataRecord) *metapb.DataRecord {
	a, err := r.cfg.Metadata.Ask(ctx, groupOf(d), &metapb.Query{Op: &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: [][]byte{d.DataId}}}})
	switch {
	case err != nil: // then by what is known
		return d
	case len(a.Data) != 1 || a.Data[0].GetPlacement() == nil:
		return nil
	}
	return a.Data[0]
}

// scrubData reads and compares the shards of a data ID. Not whole: something is to be rebuilt. Not decided: shards contradict each
// other while it is undecided which are wrong.
func (r *Repairer) scrubData(ctx context.Context, d *metapb.DataRecord) (whole, decided bool) {
	var (
		ref   fanout.Ref
		found findings
		err   error
	)
	for d != nil {
		if ref, err = upkeep.RefOf(d); err != nil {
			r.cfg.Logger.Error("a data record makes no sense", "data", fmt.Sprintf("%x", d.DataId), "error", err)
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
	if d == nil { // deleted meanwhile
		return true, true
	}
	r.count(func(s *Stats) {
		s.Verified += int64(len(ref.Drives) - len(found.silent) - found.alone)
		s.Damaged += int64(len(found.bad))
		s.Wrong += int64(len(found.wrong))
		if s.Unread += int64(len(found.silent) + found.alone); len(found.silent)+found.alone == 0 && found.blind && len(found.bad) <= ref.Layout.M {
			s.Unread += int64(len(ref.Drives)) // they are compared once the bad ones are rebuilt; those of lost data never are
		}
		if err != nil {
			s.Undecided++
		}
	})
	if err != nil {
		r.undecided(ref.Data, err)
	}
	r.rest(ctx, float64(ref.Layout.ShardLen())*float64(len(ref.Drives)*r.cfg.parallel))
	// Stuck data is found again when there is a drive, but nothing else looks for the shards of a retired one.
	return len(found.bad) == 0 || len(found.bad) == r.stuck(d) && !slices.ContainsFunc(ref.Drives, r.isRetired), err == nil
}

// undecided tells readers and operators of data whose shards contradict each other.
func (r *Repairer) undecided(data id.Data, err error) {
	r.cfg.Doubt(data)
	r.cfg.Logger.Error("shards were stored with wrong bytes, and the others are too few to tell which; \"holdfast admin scrub start --deep\", or reading the object with its key, decides",
		"data", data, "error", err)
}
