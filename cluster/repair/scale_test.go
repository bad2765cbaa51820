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
	"holdfast/cluster/upkeep"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/meta"
	"holdfast/node"
	"holdfast/node/nodetest"
	"holdfast/node/sketch"
	"holdfast/proto/metapb"
)

// largeGroup simulates many data records in group 1, all placed on the first six drives. The other
// groups are empty.
type crowd struct {
	Metadata
	Shards
	groups uint32
	slow   time.Duration // duration of a shard check
	asked  atomic.Int64  // number of queries to group 1

	mu      sync.Mutex
	records []*metapb.DataRecord
	queue   []*metapb.DataRecord
	reads   map[id.Data]int // reads of shard 5
}

func newCrowd(t *testing.T, n int) (*world, *crowd) {
	w := newWorld(t, 6)
	c := &crowd{Metadata: w.meta, Shards: w.repair.cfg.Shards, groups: 3, reads: map[id.Data]int{}}
	placement := &metapb.Placement{}
	for g := range w.meta.Groups() {
		_, err := upkeep.Each(t.Context(), w.meta, g+1, upkeep.ScanData(id.Drive{}), func(d *metapb.DataRecord) error {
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

func (c *crowd) Groups() uint32 { return c.groups }

func search(all []*metapb.DataRecord, data []byte) (int, bool) {
	return slices.BinarySearchFunc(all, data, func(d *metapb.DataRecord, data []byte) int { return bytes.Compare(d.DataId, data) })
}

func (c *crowd) Ask(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if group == meta.SystemGroup {
		return c.Metadata.Ask(ctx, group, q)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	a := &metapb.Answer{}
	for _, data := range q.GetGetData().GetDataIds() {
		d := &metapb.DataRecord{DataId: data}
		if i, ok := search(c.records, data); ok {
			d = c.records[i]
		}
		a.Data = append(a.Data, d)
	}
	if group != 1 || q.GetGetData() != nil {
		return a, nil
	}
	c.asked.Add(1)
	all, after := c.records, q.GetScanData().GetAfter()
	if q.GetScanRepair() != nil {
		all, after = c.queue, q.GetScanRepair().After
	}
	i, there := search(all, after)
	if there {
		i++
	}
	return &metapb.Answer{Data: slices.Clone(all[i:min(len(all), i+pageSize)]), Truncated: i+pageSize < len(all)}, nil
}

func (c *crowd) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if group == meta.SystemGroup {
		return c.Metadata.Apply(ctx, group, cmd)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, data := range cmd.GetQueueRepair().GetDataIds() {
		if i, there := search(c.queue, data); !there {
			c.queue = slices.Insert(c.queue, i, &metapb.DataRecord{DataId: data, Placement: c.records[0].Placement, Mark: 1})
		}
	}
	for _, data := range cmd.GetAckRepair().GetDataIds() {
		if i, there := search(c.queue, data); there {
			c.queue = slices.Delete(c.queue, i, i+1)
		}
	}
	return &metapb.Result{}, nil
}

func (c *crowd) Look(_ context.Context, ref fanout.Ref, i int, to *sketch.Sketch) error {
	to.Add(nil)
	if i == 5 {
		time.Sleep(c.slow)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.reads[ref.Data]++
	}
	return nil
}

func (c *crowd) Compare(fanout.Ref, []*sketch.Sketch) ([]int, error) { return nil, nil }

func (c *crowd) read() (n int) {
	for _, times := range c.reads {
		n += times
	}
	return n
}

// slowRate returns a scrub rate of four data IDs per ten minutes.
func (c *crowd) slowRate(t *testing.T) int64 {
	ref, err := upkeep.RefOf(c.records[0])
	must(t, err)
	return ref.Layout.ShardLen() * 4 / 600
}

// staticLayout always returns the same View, so that its drive set is built only once.
type still struct{ view *cluster.View }

func (s still) View() *cluster.View { return s.view }

func (w *world) looks(n int) {
	w.repair.eye.Layout = still{w.layout.View()}
	for range n {
		w.repair.look(w.t.Context())
		time.Sleep(interval)
	}
}

// runFor creates a new Repairer and runs one of its loops for the duration d.
func (w *world) runFor(d time.Duration, loop func(*Repairer, context.Context)) {
	var err error
	w.repair, err = New(w.repair.cfg)
	must(w.t, err)
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	defer cancel()
	loop(w.repair, ctx)
	w.repair.held.Wait()
}

// Without a spare drive, the data of a lost drive is counted at a limited rate, and is neither
// queued nor read.
func TestLostDriveWithoutSpareReadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newCrowd(t, 5000)
		w.lose(w.drives[0])
		if w.looks(1); c.asked.Load() > 17 {
			t.Errorf("%d queries in one iteration", c.asked.Load())
		}
		w.looks(1)
		if st := w.repair.Stats(); c.read() != 0 || len(c.queue) != 0 || st.Queued != 5000 || w.repair.Idle() {
			t.Errorf("%d read, %d on the queue, %+v", c.read(), len(c.queue), st)
		}
	})
}

// Data that is waiting for a drive is read once per damage report, and its corrupt shard is
// rebuilt.
func TestStuckDataIsReadPerReport(t *testing.T) {
	w := newWorld(t, 6)
	w.lose(w.drives[0])
	s, other := w.shards(w.drives[1])[0], w.drives[2]
	for want := range int64(2) {
		w.drives[1].Flip(s, 0, 1)
		must(t, w.repair.keeper().QueueRepair(t.Context(), s.Data.Group(), [][]byte{s.Data[:]}))
		before := 0
		for i := range 5 {
			if i == 2 {
				before = other.Calls(nodetest.Verify)
			}
			w.repair.look(t.Context())
			w.clock.pass(maxDelay)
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
		w, c := newCrowd(t, 10)
		w.lose(w.drives[0])
		w.layout.set(w.drives[0].Status().ID, func(d *cluster.DriveView) { d.State = state })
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
			w, c := newCrowd(t, 1500)
			c.groups, c.queue = maxPostponed/20, c.records // capacity of 20 per group
			for _, d := range w.drives[:lost] {
				w.lose(d)
				// retired drives are not scanned for
				w.layout.set(d.Status().ID, func(d *cluster.DriveView) { d.State = metapb.Drive_RETIRED })
			}
			w.looks(5)
			if st := w.repair.Stats(); st.Lost != want || c.read() > 30 {
				t.Errorf("%d drives lost: %d read, %d lost", lost, c.read(), st.Lost)
			}
			c.queue = nil
			if w.looks(3); w.repair.Stats().Lost != 0 {
				t.Errorf("%d lost after all was deleted", w.repair.Stats().Lost)
			}
		})
	}
}

// An iteration returns before a long queue is finished and estimates its length. Later iterations
// continue, and also pick up entries added before the current position.
func TestLongQueueIsWorkedInTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newCrowd(t, 100)
		c.slow, c.queue = time.Second, slices.Clone(c.records)
		w.repair.cfg.Groups.(*groups).quiet = true
		w.looks(1)
		if left, said := len(c.queue), int(w.repair.Stats().Queued); left < 50 || said < left-5 || said > left+5 {
			t.Fatalf("%d entries are left after one iteration, but the estimate is %d", left, said)
		}
		must(t, w.repair.keeper().QueueRepair(t.Context(), 1, [][]byte{c.records[0].DataId}))
		if w.looks(8); len(c.queue) != 0 || c.read() != 101 || !w.repair.Idle() {
			t.Errorf("%d are left, %d were read", len(c.queue), c.read())
		}
	})
}

// A node must complete scrubs even if its uptime is always shorter than a scrub, or than the delay
// before the first scrub.
func TestScrubGoesOnAfterRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newCrowd(t, 200)
		w.repair.cfg.scrubBytesPerSecond, w.repair.cfg.ScrubInterval = c.slowRate(t), 24*time.Hour
		for starts := 0; w.repair.Stats().Scrubs == 0; starts++ {
			if starts == 10 {
				t.Fatalf("no scrub was completed; %d of 200 were read", len(c.reads))
			}
			w.runFor(4*time.Hour, (*Repairer).scrubLoop)
		}
		if st := w.repair.Stats(); len(c.reads) != 200 || c.read() > 240 || !st.Resumed {
			t.Errorf("%d of 200 were read, in %d reads: %+v", len(c.reads), c.read(), st)
		}
	})
}

// A scrub requested after a restart must start from the beginning, because shards may have been
// lost in the restart.
func TestRequestedScrubReplacesResumedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newCrowd(t, 100)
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
func TestResumedScrubKeepsItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newCrowd(t, 100)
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
type crowdDrive struct {
	node.Drive
	shards  []node.Shard
	listed  map[node.Shard]time.Time // time of the first listing
	deleted map[node.Shard]time.Time
}

func (d *crowdDrive) List(ctx context.Context, after node.Shard, limit int) (page []node.Spec, _ error) {
	for _, s := range d.shards {
		if bytes.Compare(s.Data[:], after.Data[:]) > 0 && len(page) < limit && d.deleted[s].IsZero() {
			if page = append(page, node.Spec{Shard: s}); d.listed[s].IsZero() {
				d.listed[s] = time.Now()
			}
		}
	}
	return page, nil
}

func (d *crowdDrive) Stat(_ context.Context, s node.Shard) (node.Spec, error) {
	return node.Spec{Shard: s}, nil
}

func (d *crowdDrive) Delete(_ context.Context, shards []node.Shard) error {
	for _, s := range shards {
		d.deleted[s] = time.Now()
	}
	return nil
}

// slowLookupMetadata takes 30 minutes to look up the records for a full page of shards.
type sluggish struct{ Metadata }

func (s sluggish) Ask(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if len(q.GetGetData().GetDataIds()) == pageSize && !wait(ctx, 30*time.Minute, nil) {
		return nil, ctx.Err()
	}
	return s.Metadata.Ask(ctx, group, q)
}

// A full sweep of the drive takes five hours, but the node restarts every three hours.
func TestSweepNeedsNoWholePass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newCrowd(t, 10*pageSize+5)
		d := &crowdDrive{Drive: w.drives[0], listed: map[node.Shard]time.Time{}, deleted: map[node.Shard]time.Time{}}
		for _, rec := range c.records {
			d.shards = append(d.shards, node.Shard{Data: id.Data(rec.DataId)})
		}
		c.records = c.records[1 : len(c.records)-1]
		w.routes.Remove(d.Status().ID)
		w.routes.Add(d)
		w.repair.cfg.Local, w.repair.cfg.Metadata = func() []node.Drive { return []node.Drive{d} }, sluggish{c}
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
	return r.scrubFrom(ctx, &scrubPosition{Deep: deep})
}

// The Repairer must not be idle while it repairs data whose report has moved from memory to the
// queue.
func TestNotIdleWhileReportIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, c := newCrowd(t, 1)
		c.slow = time.Second
		if w.looks(1); !w.repair.Idle() {
			t.Fatal("not idle before the report")
		}
		w.repair.Damage(node.Shard{Data: id.Data(c.records[0].DataId)}, id.Drive{}, errBad)
		var look sync.WaitGroup
		look.Go(func() { w.repair.look(t.Context()) })
		if synctest.Wait(); w.repair.Idle() {
			t.Error("idle while the reported data is on the queue")
		}
		look.Wait()
		if time.Sleep(2 * interval); !w.repair.Idle() {
			t.Error("not idle after the repair")
		}
	})
}
