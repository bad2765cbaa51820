package repair

import (
	"bytes"
	"context"
	"encoding/binary"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/node"
	"holdfast/node/sketch"
	"holdfast/proto/metapb"
)

// largeGroup simulates many data records in group 1, all placed on the first six drives. The other
// groups are empty.
type largeGroup struct {
	Metadata
	Shards
	groups     uint32
	checkDelay time.Duration // duration of a shard check
	queries    atomic.Int64  // number of queries to group 1

	mu      sync.Mutex
	records []*metapb.DataRecord
	queue   []*metapb.DataRecord
	reads   map[id.Data]int // reads of shard 5
}

func newLargeGroup(t *testing.T, n int) (*testEnv, *largeGroup) {
	w := newTestEnv(t, 6)
	c := &largeGroup{Metadata: w.meta, Shards: w.repair.cfg.Shards, groups: 3, reads: map[id.Data]int{}}
	placement := &metapb.Placement{}
	for g := range w.meta.Groups() {
		_, err := shardmove.EachRecord(t.Context(), w.meta, g+1, shardmove.NewDataScan(id.Drive{}), func(d *metapb.DataRecord) error {
			placement = proto.CloneOf(d.Placement)
			return nil
		})
		must(t, err)
	}
	for i := range placement.Drives {
		name := w.drives[i].Status().ID
		placement.Drives[i] = name[:]
	}
	for i := range n {
		data := id.Data{3: 1}
		binary.BigEndian.PutUint64(data[4:], uint64(i+1)*(math.MaxUint64/uint64(n+1)))
		c.records = append(c.records, &metapb.DataRecord{DataId: data[:], Placement: placement})
	}
	w.repair.cfg.Metadata, w.repair.cfg.Shards, w.repair.cfg.Now = c, c, time.Now
	return w, c
}

func (g *largeGroup) Groups() uint32 { return g.groups }

func searchRecords(all []*metapb.DataRecord, data []byte) (int, bool) {
	return slices.BinarySearchFunc(all, data, func(d *metapb.DataRecord, data []byte) int { return bytes.Compare(d.DataId, data) })
}

func (g *largeGroup) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if group == meta.SystemGroup {
		return g.Metadata.Query(ctx, group, q)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	a := &metapb.Answer{}
	for _, data := range q.GetGetData().GetDataIds() {
		d := &metapb.DataRecord{DataId: data}
		if i, ok := searchRecords(g.records, data); ok {
			d = g.records[i]
		}
		a.Data = append(a.Data, d)
	}
	if group != 1 || q.GetGetData() != nil {
		return a, nil
	}
	g.queries.Add(1)
	all, after := g.records, q.GetScanData().GetAfter()
	if q.GetScanRepair() != nil {
		all, after = g.queue, q.GetScanRepair().After
	}
	i, there := searchRecords(all, after)
	if there {
		i++
	}
	return &metapb.Answer{Data: slices.Clone(all[i:min(len(all), i+pageSize)]), Truncated: i+pageSize < len(all)}, nil
}

func (g *largeGroup) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if group == meta.SystemGroup {
		return g.Metadata.Apply(ctx, group, cmd)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, data := range cmd.GetQueueRepair().GetDataIds() {
		if i, there := searchRecords(g.queue, data); !there {
			g.queue = slices.Insert(g.queue, i, &metapb.DataRecord{DataId: data, Placement: g.records[0].Placement, Mark: 1})
		}
	}
	for _, data := range cmd.GetAckRepair().GetDataIds() {
		if i, there := searchRecords(g.queue, data); there {
			g.queue = slices.Delete(g.queue, i, i+1)
		}
	}
	return &metapb.Result{}, nil
}

func (g *largeGroup) CheckShard(_ context.Context, ref fanout.Ref, i int, to *sketch.Sketch) error {
	to.Add(nil)
	if i == 5 {
		time.Sleep(g.checkDelay)
		g.mu.Lock()
		defer g.mu.Unlock()
		g.reads[ref.Data]++
	}
	return nil
}

func (g *largeGroup) Compare(fanout.Ref, []*sketch.Sketch) ([]int, error) { return nil, nil }

func (g *largeGroup) totalReads() (n int) {
	for _, times := range g.reads {
		n += times
	}
	return n
}

// slowRate returns a scrub rate of four data IDs per ten minutes.
func (g *largeGroup) slowRate(t *testing.T) int64 {
	ref, err := shardmove.RefFromRecord(g.records[0])
	must(t, err)
	return ref.Layout.ShardLen() * 4 / 600
}

// staticLayout always returns the same View, so that its drive set is built only once.
type staticLayout struct{ view *cluster.View }

func (s staticLayout) View() *cluster.View { return s.view }

func (e *testEnv) runIterations(n int) {
	e.repair.driveSets.Layout = staticLayout{e.layout.View()}
	for range n {
		e.repair.runIteration(e.t.Context())
		time.Sleep(pollInterval)
	}
}

// runFor creates a new Repairer and runs one of its loops for the duration d.
func (e *testEnv) runFor(d time.Duration, loop func(*Repairer, context.Context)) {
	var err error
	e.repair, err = New(e.repair.cfg)
	must(e.t, err)
	ctx, cancel := context.WithTimeout(e.t.Context(), d)
	defer cancel()
	loop(e.repair, ctx)
	e.repair.hung.Wait()
}

// Without a spare drive, the data of a lost drive is counted, and is neither queued nor read.
func TestLostDriveWithoutSpareReadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 5000)
		w.loseDrive(w.drives[0])
		w.scan()
		w.runIterations(1)
		if st := w.repair.Stats(); c.totalReads() != 0 || len(c.queue) != 0 || st.Queued != 5000 || w.repair.Idle() {
			t.Errorf("%d read, %d on the queue, %+v", c.totalReads(), len(c.queue), st)
		}
	})
}

// Data that is waiting for a drive is read once per damage report, and its corrupt shard is
// rebuilt.
func TestUnplaceableDataIsReadOncePerReport(t *testing.T) {
	w := newTestEnv(t, 6)
	w.loseDrive(w.drives[0])
	s, other := w.shards(w.drives[1])[0], w.drives[2]
	for want := range int64(2) {
		w.drives[1].FlipBit(s, 0, 1)
		must(t, w.repair.coordinator().QueueRepair(t.Context(), s.Data.Group(), [][]byte{s.Data[:]}))
		before := 0
		for i := range 5 {
			if i == 2 {
				before = other.Calls(nodetest.Verify)
			}
			w.repair.runIteration(t.Context())
			w.clock.advance(maxBackoff)
		}
		if n, st := other.Calls(nodetest.Verify)-before, w.repair.Stats(); n != 0 || st.Rebuilt != want+1 {
			t.Fatalf("%d unnecessary reads, %d shards rebuilt", n, st.Rebuilt)
		}
	}
}

// Nothing else scans for the shards of a retired drive, so the scrub must queue them even if no
// drive can receive them.
func TestScrubQueuesShardsOfRetiredDrive(t *testing.T) {
	for state, want := range map[metapb.Drive_State]int{metapb.Drive_GONE: 0, metapb.Drive_RETIRED: 10} {
		w, c := newLargeGroup(t, 10)
		w.loseDrive(w.drives[0])
		w.layout.updateDrive(w.drives[0].Status().ID, func(d *cluster.DriveView) { d.State = state })
		if w.repair.scrub(t.Context(), false); len(c.queue) != want {
			t.Errorf("%s: %d are queued, want %d", state, len(c.queue), want)
		}
	}
}

// When the postponed set overflows, lost data is still counted and degraded writes are not read.
// Deleted data is no longer counted.
func TestOverflowOfPostponedData(t *testing.T) {
	for lost, want := range map[int]int64{1: 0, 3: 1500} {
		synctest.Test(t, func(t *testing.T) {
			w, c := newLargeGroup(t, 1500)
			c.groups, c.queue = maxPostponed/20, c.records // capacity of 20 per group
			w.repair.cfg.batchLen = 2
			for _, d := range w.drives[:lost] {
				w.loseDrive(d)
				// retired drives are not scanned for
				w.layout.updateDrive(d.Status().ID, func(d *cluster.DriveView) { d.State = metapb.Drive_RETIRED })
			}
			w.runIterations(5)
			if st := w.repair.Stats(); st.Lost != want || c.totalReads() > 30 {
				t.Errorf("%d drives lost: %d read, %d lost", lost, c.totalReads(), st.Lost)
			}
			c.queue = nil
			if w.runIterations(3); w.repair.Stats().Lost != 0 {
				t.Errorf("%d lost after all was deleted", w.repair.Stats().Lost)
			}
		})
	}
}

// An iteration returns before a long queue is finished and estimates its length. Later iterations
// continue, and also pick up entries added before the current position.
func TestLongQueueIsProcessedInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 100)
		c.checkDelay, c.queue = time.Second, slices.Clone(c.records)
		w.repair.cfg.Groups.(*fakeGroups).frozen, w.repair.cfg.batchLen = true, 2
		w.runIterations(1)
		if left, said := len(c.queue), int(w.repair.Stats().Queued); left < 50 || said < left-5 || said > left+5 {
			t.Fatalf("%d entries are left after one iteration, but the estimate is %d", left, said)
		}
		must(t, w.repair.coordinator().QueueRepair(t.Context(), 1, [][]byte{c.records[0].DataId}))
		if w.runIterations(8); len(c.queue) != 0 || c.totalReads() != 101 || !w.repair.Idle() {
			t.Errorf("%d are left, %d were read", len(c.queue), c.totalReads())
		}
	})
}

// A node must complete scrubs even if its uptime is always shorter than a scrub, or than the delay
// before the first scrub.
func TestScrubResumesAfterRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 200)
		w.repair.cfg.scrubBytesPerSecond, w.repair.cfg.ScrubInterval = c.slowRate(t), 24*time.Hour
		for starts := 0; w.repair.Stats().Scrubs == 0; starts++ {
			if starts == 10 {
				t.Fatalf("no scrub was completed; %d of 200 were read", len(c.reads))
			}
			w.runFor(4*time.Hour, (*Repairer).scrubLoop)
		}
		if st := w.repair.Stats(); len(c.reads) != 200 || c.totalReads() > 240 || !st.Resumed {
			t.Errorf("%d of 200 were read, in %d reads: %+v", len(c.reads), c.totalReads(), st)
		}
	})
}

// A scrub requested after a restart must start from the beginning, because shards may have been
// lost in the restart.
func TestRequestedScrubReplacesResumedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 100)
		w.repair.cfg.scrubBytesPerSecond = c.slowRate(t)
		w.runFor(2*time.Hour, func(r *Repairer, ctx context.Context) { r.Scrub(false); r.scrubLoop(ctx) })
		clear(c.reads)
		w.runFor(24*time.Hour, func(r *Repairer, ctx context.Context) {
			time.AfterFunc(time.Hour, func() { r.Scrub(false) })
			r.scrubLoop(ctx)
		})
		if st := w.repair.Stats(); len(c.reads) != 100 || st.Scrubs != 1 || st.Resumed {
			t.Errorf("%d of 100 were read: %+v", len(c.reads), st)
		}
	})
}

// Groups are reassigned when a node joins. A resumed scrub must still finish the groups that it
// started with.
func TestResumedScrubKeepsAssignedGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 100)
		w.repair.cfg.scrubBytesPerSecond = c.slowRate(t)
		w.runFor(2*time.Hour, func(r *Repairer, ctx context.Context) { r.Scrub(false); r.scrubLoop(ctx) })
		w.layout.view.Nodes[1].Local = false // reassigns group 1 to that node
		w.runFor(24*time.Hour, (*Repairer).scrubLoop)
		if n := w.repair.Stats().Scrubs; len(c.reads) != 100 || n != 1 {
			t.Errorf("%d of 100 were read in %d scrubs", len(c.reads), n)
		}
	})
}

// largeGroupDrive holds the shards of a largeGroup. Shards whose records have been removed are
// orphans.
type largeGroupDrive struct {
	node.Drive
	shards  []node.Shard
	listed  map[node.Shard]time.Time // time of the first listing
	deleted map[node.Shard]time.Time
}

func (d *largeGroupDrive) List(ctx context.Context, after node.Shard, limit int) (page []node.Spec, _ error) {
	for _, s := range d.shards {
		if bytes.Compare(s.Data[:], after.Data[:]) > 0 && len(page) < limit && d.deleted[s].IsZero() {
			if page = append(page, node.Spec{Shard: s}); d.listed[s].IsZero() {
				d.listed[s] = time.Now()
			}
		}
	}
	return page, nil
}

func (d *largeGroupDrive) Stat(_ context.Context, s node.Shard) (node.Spec, error) {
	return node.Spec{Shard: s}, nil
}

func (d *largeGroupDrive) Delete(_ context.Context, shards []node.Shard) error {
	for _, s := range shards {
		d.deleted[s] = time.Now()
	}
	return nil
}

// slowLookupMetadata takes 30 minutes to look up the records for a full page of shards.
type slowLookupMetadata struct{ Metadata }

func (s slowLookupMetadata) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if len(q.GetGetData().GetDataIds()) == pageSize && !wait.SleepOrWake(ctx, 30*time.Minute, nil) {
		return nil, ctx.Err()
	}
	return s.Metadata.Query(ctx, group, q)
}

// A full sweep of the drive takes five hours, but the node restarts every three hours.
func TestSweepResumesAfterRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 10*pageSize+5)
		d := &largeGroupDrive{Drive: w.drives[0], listed: map[node.Shard]time.Time{}, deleted: map[node.Shard]time.Time{}}
		for _, rec := range c.records {
			d.shards = append(d.shards, node.Shard{Data: id.Data(rec.DataId)})
		}
		c.records = c.records[1 : len(c.records)-1]
		w.routes.Remove(d.Status().ID)
		w.routes.Add(d)
		w.repair.cfg.LocalDrives, w.repair.cfg.Metadata = func() []node.Drive { return []node.Drive{d} }, slowLookupMetadata{c}
		for range 4 {
			w.runFor(3*time.Hour, (*Repairer).sweepLoop)
		}
		if len(d.deleted) != 2 {
			t.Errorf("%d of 2 orphans were deleted", len(d.deleted))
		}
		for s, at := range d.deleted {
			if waited := at.Sub(d.listed[s]); waited < sweepInterval {
				t.Errorf("deleted only %s after the first check", waited)
			}
		}
	})
}

// scrub runs a scrub from the beginning.
func (r *Repairer) scrub(ctx context.Context, deep bool) bool {
	return r.scrubber.scrubFrom(ctx, &scrubPosition{Deep: deep}) == nil
}

// The Repairer must not be idle while it repairs data whose report has moved from memory to the
// queue.
func TestNotIdleWhileReportIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newLargeGroup(t, 1)
		c.checkDelay = time.Second
		if w.runIterations(1); !w.repair.Idle() {
			t.Fatal("not idle before the report")
		}
		w.repair.ReportDamage(node.Shard{Data: id.Data(c.records[0].DataId)}, id.Drive{}, errBadShard)
		var look sync.WaitGroup
		look.Go(func() { w.repair.runIteration(t.Context()) })
		if synctest.Wait(); w.repair.Idle() {
			t.Error("idle while the reported data is on the queue")
		}
		look.Wait()
		if time.Sleep(2 * pollInterval); !w.repair.Idle() {
			t.Error("not idle after the repair")
		}
	})
}
