package repair

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/metatest"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/meta"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// fakeClock is a clock that tests advance manually.
type fakeClock struct {
	mu sync.Mutex
	t  time.Time
}

func (c *fakeClock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.t
}

func (c *fakeClock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.t = c.t.Add(d)
}

type testEnv struct {
	t      *testing.T
	meta   *metatest.Groups
	routes *client.Drives
	drives []*nodetest.Drive
	engine *object.Engine
	repair *Repairer
	clock  *fakeClock
	bodies map[string][]byte
	layout *fakeLayout
}

// newTestEnv returns an environment with a few objects on the given number of drives. Placement is
// random, so it retries until the first drive has a shard.
func newTestEnv(t *testing.T, drives int) *testEnv {
	t.Helper()
	for range 20 {
		if w := newRandomTestEnv(t, drives); len(w.shards(w.drives[0])) > 0 {
			return w
		}
	}
	t.Fatal("the first drive never gets a shard")
	return nil
}

func newRandomTestEnv(t *testing.T, drives int) *testEnv {
	t.Helper()
	w := &testEnv{t: t, meta: metatest.New(3), routes: client.NewDrives(), clock: &fakeClock{t: time.Unix(1_800_000_000, 0)}, bodies: map[string][]byte{}}
	w.layout = &fakeLayout{view: cluster.View{Version: 1, Cluster: id.Cluster{1}, Scheme: erasure.Scheme{K: 4, M: 2}, Settings: &metapb.Settings{}}}
	for range drives {
		w.addDrive()
	}
	var err error
	shards, err := fanout.New(fanout.Config{Drives: w.routes, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), OnDamage: func(s node.Shard, d id.Drive, err error) { w.repair.ReportDamage(s, d, err) }})
	must(t, err)
	placer := cluster.Placer{Drives: w.routes}
	w.engine, err = object.New(object.Config{Metadata: w.meta, Shards: shards, Placer: placer, Scheme: erasure.Scheme{K: 4, M: 2}, Now: w.clock.now})
	must(t, err)
	w.repair, err = New(Config{Metadata: w.meta, Shards: shards, Drives: w.routes, ReclaimAfter: time.Minute,
		Layout: w.layout, Groups: w.leadAllGroups(),
		ActiveReads:         func(_ context.Context, data []id.Data) ([]id.Data, error) { return w.engine.FilterInUse(data), nil },
		scrubBytesPerSecond: 1 << 50, Now: w.clock.now})
	must(t, err)
	must(t, w.engine.CreateBucket(t.Context(), object.CreateBucketRequest{Name: "b", Owner: "root"}))
	r := rand.New(rand.NewPCG(1, 1))
	for i, n := range []int{10_000, 70_000, 1_500_000, 3} {
		body := make([]byte, n)
		for j := range body {
			body[j] = byte(r.Uint32())
		}
		w.put(string(rune('a'+i)), body)
	}
	return w
}

// shardedObjects is the number of objects created by newTestEnv that are large enough to have
// shards.
const shardedObjects = 3

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// addDrive adds a new node with one drive.
func (e *testEnv) addDrive() {
	n := byte(len(e.drives) + 1)
	d := nodetest.NewDrive(id.Drive{n})
	e.drives = append(e.drives, d)
	e.routes.Add(d)
	e.layout.add(cluster.NodeView{ID: id.Node{n}, Storage: true, Alive: true, Local: true},
		cluster.DriveView{ID: id.Drive{n}, Node: id.Node{n}, Alive: true, CapacityBytes: 1 << 40, Status: d.Status()})
	e.putDrive(id.Drive{n}, metapb.Drive_ACTIVE)
}

// loseDrive makes d unreachable and marks it as lost.
func (e *testEnv) loseDrive(d *nodetest.Drive) {
	name := d.Status().ID
	e.routes.Remove(name)
	e.layout.updateDrive(name, setGone)
	e.putDrive(name, metapb.Drive_GONE)
}

func (e *testEnv) put(key string, body []byte) {
	e.t.Helper()
	_, err := e.engine.Put(e.t.Context(), object.PutRequest{Bucket: "b", Key: key, Body: bytes.NewReader(body), Size: int64(len(body))})
	must(e.t, err)
	e.bodies[key] = body
}

func (e *testEnv) readAll() {
	e.t.Helper()
	for key, body := range e.bodies {
		r, err := e.engine.Get(e.t.Context(), object.GetRequest{Bucket: "b", Key: key})
		must(e.t, err)
		var out bytes.Buffer
		_, err = r.WriteTo(e.t.Context(), &out)
		r.Close()
		must(e.t, err)
		if !bytes.Equal(out.Bytes(), body) {
			e.t.Fatalf("%s differs", key)
		}
	}
}

// checkShardsMatchRecords fails the test unless the drives hold exactly the shards that the data
// records reference.
func (e *testEnv) checkShardsMatchRecords() {
	e.t.Helper()
	want := 0
	for g := uint32(1); g <= e.meta.Groups(); g++ {
		a, err := e.meta.Query(e.t.Context(), g, &metapb.Query{Op: &metapb.Query_ScanData{ScanData: &metapb.ScanData{Limit: 1000}}})
		must(e.t, err)
		for _, rec := range a.Data {
			ref, err := shardmove.RefFromRecord(rec)
			must(e.t, err)
			for i, name := range ref.Drives {
				d, ok := e.routes.Drive(name)
				if !ok {
					e.t.Fatalf("shard %d of %s is on no reachable drive", i, ref.Data)
				}
				must(e.t, d.Verify(e.t.Context(), ref.Layout.Shard(ref.Data, i), nil))
				want++
			}
		}
	}
	have := 0
	for _, d := range e.routes.All() {
		page, err := d.List(e.t.Context(), node.Shard{}, 1000)
		must(e.t, err)
		have += len(page)
	}
	if have != want {
		e.t.Fatalf("%d shards on the drives, %d in the records", have, want)
	}
}

func (e *testEnv) shards(d *nodetest.Drive) []node.Shard {
	shards, _ := d.Contents()
	return shards
}

func TestScrubFindsAndHealsFlippedAndMissingShards(t *testing.T) {
	w := newTestEnv(t, 6)
	for i, s := range w.shards(w.drives[0]) {
		if i%2 == 0 {
			w.drives[0].FlipBit(s, 0, 5)
		} else {
			w.drives[0].Drop(s)
		}
	}
	w.repair.scrub(t.Context(), false)
	w.repair.runIteration(t.Context())
	w.checkShardsMatchRecords()
	w.readAll()
	if st := w.repair.Stats(); st.Rebuilt != shardedObjects || st.Damaged != shardedObjects {
		t.Fatalf("%d shards found bad and %d rebuilt, want %d", st.Damaged, st.Rebuilt, shardedObjects)
	}
}

// The shards have valid checksums, so only a comparison with the other shards detects the
// corruption.
func TestScrubRepairsSilentCorruption(t *testing.T) {
	w := newTestEnv(t, 6)
	for n, s := range w.shards(w.drives[0]) {
		w.drives[0].ForgeBlock(s, n%2)
		w.drives[0].ForgeBlock(s, 0)
	}
	w.repair.scrub(t.Context(), false)
	w.repair.runIteration(t.Context())
	w.checkShardsMatchRecords()
	w.readAll()
	w.drives[1].SetOffline(true)
	w.drives[2].SetOffline(true)
	w.readAll() // requires the rebuilt shards
	if st := w.repair.Stats(); st.Rebuilt != shardedObjects || st.Inconsistent == 0 {
		t.Errorf("%d shards were rebuilt, want %d, and %d were found wrong", st.Rebuilt, shardedObjects, st.Inconsistent)
	}
}

// A node that restarts once per scrub interval must still be scrubbed.
func TestFirstScrubRunsWithinInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		ctx, cancel := context.WithTimeout(t.Context(), defaultScrubInterval-time.Hour)
		defer cancel()
		w.repair.scrubLoop(ctx)
		if n := w.repair.Stats().Scrubs; n != 1 {
			t.Errorf("%d scrubs, want 1", n)
		}
	})
}

// An incomplete scrub is retried soon, even if it spent a long time waiting for a drive. After a
// second incomplete scrub the delay increases, because a drive can be offline for days.
func TestIncompleteScrubIsRetriedWithBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.repair.cfg.Now = time.Now
		var begun []time.Duration
		start, last := time.Now(), w.drives[5].Status().ID
		w.repair.cfg.ScrubDrive = func(_ context.Context, d id.Drive) error {
			if d != last {
				return nil
			}
			begun = append(begun, time.Since(start).Round(time.Second))
			time.Sleep(time.Minute)
			return errors.New("drive is being repaired")
		}
		w.repair.cfg.LocalDrives = func() []node.Drive { return []node.Drive{w.drives[5]} }
		w.repair.Scrub(false)
		ctx, cancel := context.WithTimeout(t.Context(), 12*time.Minute)
		defer cancel()
		w.repair.scrubLoop(ctx)
		if want := []time.Duration{0, 70 * time.Second, 11*time.Minute + 10*time.Second}; !slices.Equal(begun, want) {
			t.Errorf("scrubs began after %v, want %v", begun, want)
		}
	})
}

func TestDamageReportedByReaderIsRepaired(t *testing.T) {
	w := newTestEnv(t, 6)
	for _, d := range w.drives[:2] {
		for _, s := range w.shards(d) {
			w.drives[0].FlipBit(s, 0, 1)
			d.FlipBit(s, 0, 1)
		}
	}
	w.readAll()
	w.repair.runIteration(t.Context())
	w.repair.scrub(t.Context(), false) // finds corrupt parity, which readers skip
	w.repair.runIteration(t.Context())
	w.checkShardsMatchRecords()
}

func TestLostDriveIsRebuiltOnNewDrive(t *testing.T) {
	w := newTestEnv(t, 6)
	lost := w.drives[2].Status().ID
	w.loseDrive(w.drives[2])
	w.scan()
	w.repair.runIteration(t.Context())
	if w.repair.Idle() {
		t.Fatal("idle although each data ID has a shard without a target drive")
	}
	w.readAll()
	w.addDrive()
	w.scan()
	for range 3 {
		w.repair.runIteration(t.Context())
	}
	w.checkShardsMatchRecords()
	w.readAll()
	if w.isReferenced(lost) {
		t.Fatal("a record still references the lost drive")
	}
	w.layout.updateDrive(lost, func(d *cluster.DriveView) { d.State = metapb.Drive_RETIRED })
	w.repair.runIteration(t.Context())
	if !w.repair.Idle() {
		t.Fatal("not idle in the end")
	}
}

func TestDegradedWriteIsCompletedLater(t *testing.T) {
	w := newTestEnv(t, 5)
	w.addDrive()
	w.repair.runIteration(t.Context())
	w.checkShardsMatchRecords()
	w.readAll()
}

func TestDeletedDataIsReclaimedAfterGracePeriod(t *testing.T) {
	w := newTestEnv(t, 6)
	for key := range w.bodies {
		_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: key})
		must(t, err)
	}
	reap := func() (n int) {
		for g := uint32(1); g <= w.meta.Groups(); g++ {
			_, err := w.repair.reaper.reapGroup(t.Context(), g)
			must(t, err)
		}
		for _, d := range w.drives {
			n += len(w.shards(d))
		}
		return n
	}
	w.clock.advance(59 * time.Second)
	if n := reap(); n != 6*shardedObjects {
		t.Fatalf("%d shards are left within the grace period, want %d", n, 6*shardedObjects)
	}
	w.clock.advance(2 * time.Second)
	if n := reap(); n != 0 {
		t.Fatalf("%d shards are left after the grace period", n)
	}
}

func TestOrphanIsDeletedOnlyAfterSecondCheck(t *testing.T) {
	w := newTestEnv(t, 6)
	// Write an unreferenced shard in a valid group, as left by a crash between the shard writes and
	// the commit.
	data, err := id.NewData(meta.SystemGroup+1, w.clock.now(), bytes.NewReader(make([]byte, id.Size)))
	must(t, err)
	wr, err := w.drives[3].Create(t.Context(), node.Spec{Shard: node.Shard{Data: data, Index: 1}, K: 4, M: 2, BlockLen: 100, Length: 10})
	must(t, err)
	must(t, wr.WriteBlock(t.Context(), make([]byte, 10), node.Checksum(make([]byte, 10))))
	must(t, wr.Commit(t.Context()))
	suspects := w.repair.sweep(t.Context(), nil)
	if len(suspects) != 1 || len(w.shards(w.drives[3])) != shardedObjects+1 {
		t.Fatalf("%d suspects, %d shards after the first check", len(suspects), len(w.shards(w.drives[3])))
	}
	w.meta.FailQueries(errors.New("no leader"))
	w.repair.sweep(t.Context(), suspects)
	if len(w.shards(w.drives[3])) != shardedObjects+1 {
		t.Fatal("a shard was deleted although its group did not respond")
	}
	w.meta.FailQueries(nil)
	w.repair.cfg.Metadata = slowMetadata{w.meta, w.clock} // simulate a pause after the response
	w.repair.sweep(t.Context(), suspects)
	if len(w.shards(w.drives[3])) != shardedObjects+1 {
		t.Fatal("a shard was deleted based on a stale response")
	}
	w.repair.cfg.Metadata = w.meta
	w.repair.sweep(t.Context(), suspects)
	w.checkShardsMatchRecords()
	w.readAll()
}

// A write that was proposed long ago commits only after both checks of the sweep.
func TestSweepSparesWriteWithDelayedCommit(t *testing.T) {
	w := newTestEnv(t, 6)
	w.repair.cfg.Metadata = &delayedCommitMetadata{Metadata: w.meta}
	suspects := w.repair.sweep(t.Context(), nil)
	if len(suspects) == 0 {
		t.Fatal("the sweep found no suspects")
	}
	w.repair.sweep(t.Context(), suspects)
	w.repair.cfg.Metadata = w.meta
	w.checkShardsMatchRecords()
	w.readAll()
}

// delayedCommitMetadata hides all records until the next command is applied.
type delayedCommitMetadata struct {
	shardmove.Metadata
	committed bool
}

func (m *delayedCommitMetadata) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if cmd.NowMs == 0 { // Garbage with a zero timestamp would be deleted immediately, even while it is being read.
		return nil, errors.New("command has no timestamp")
	}
	m.committed = true
	return m.Metadata.Apply(ctx, group, cmd)
}

func (m *delayedCommitMetadata) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	a, err := m.Metadata.Query(ctx, group, q)
	if !m.committed && err == nil {
		for n := range a.Data {
			a.Data[n] = nil
		}
	}
	return a, err
}

// slowMetadata advances the clock by a minute on each query.
type slowMetadata struct {
	shardmove.Metadata
	clock *fakeClock
}

func (s slowMetadata) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	defer s.clock.advance(time.Minute)
	return s.Metadata.Query(ctx, group, q)
}
