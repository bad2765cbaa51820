package rebalance

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
	"holdfast/object"
	"holdfast/proto/metapb"
)

var scheme63 = erasure.Scheme{K: 6, M: 3}

// setScheme changes the cluster's scheme. Small data has the same scheme as large data.
func (e *testEnv) setScheme(s erasure.Scheme) {
	e.layout.update(func(v *cluster.View) {
		v.Scheme, v.Level, v.Settings = s, release.SchemeChanges, &metapb.Settings{FullWidth: true, RebalanceBytesPerSecond: v.Settings.RebalanceBytesPerSecond}
	})
}

// writeWith makes later writes use scheme s.
func (e *testEnv) writeWith(s erasure.Scheme) {
	var err error
	e.engine, err = object.New(object.Config{Metadata: e.meta, Shards: e.shards, Placer: e.layout, Scheme: s})
	must(e.t, err)
}

func (e *testEnv) countPending() int64 {
	usage, err := shardmove.QuerySchemeUsage(e.t.Context(), e.meta)
	must(e.t, err)
	if !usage.Counted {
		return -1
	}
	pending, _ := usage.Pending(e.layout.View().SchemePolicy())
	return pending.Count
}

// awaitScheme waits until nothing is pending, and checks that all records have the cluster's scheme.
func (e *testEnv) awaitScheme() {
	e.t.Helper()
	e.waitFor("all data to be re-encoded", func() bool { return e.countPending() == 0 })
	for _, ref := range e.refs() {
		if want := e.layout.View().Scheme; ref.Layout.Scheme != want {
			e.t.Fatalf("%s has scheme %s, want %s", ref.Data, ref.Layout.Scheme, want)
		}
	}
}

// observedMetadata counts scanned records, and lets a test replace the handling of SwapLayout.
type observedMetadata struct {
	shardmove.Metadata
	scanned atomic.Int64
	swap    func(apply func() error) error
}

func (m *observedMetadata) Query(ctx context.Context, g uint32, q *metapb.Query) (*metapb.Answer, error) {
	a, err := m.Metadata.Query(ctx, g, q)
	if q.GetScanData() != nil {
		m.scanned.Add(int64(len(a.GetData())))
	}
	return a, err
}

func (m *observedMetadata) Apply(ctx context.Context, g uint32, cmd *metapb.Command) (res *metapb.Result, err error) {
	apply := func() error {
		res, err = m.Metadata.Apply(ctx, g, cmd)
		return err
	}
	if cmd.GetSwapLayout() != nil && m.swap != nil {
		err = m.swap(apply)
	} else {
		err = apply()
	}
	return res, err
}

type reencodeResult struct {
	done, waiting, failed int64
	lastError             error
}

// newPass returns a pass over a group that runs without the background job.
func newPass(r *Rebalancer, group uint32) *pass {
	r.state.Store(&clusterState{})
	s := newGroupScan(r, group)
	s.last = &survey{state: r.state.Load(), counts: newCounts()}
	return &pass{groupScan: s, policy: r.policy()}
}

// reencodeOnce surveys every group and runs one pass over it.
func (e *testEnv) reencodeOnce(cfg Config) (total reencodeResult) {
	e.t.Helper()
	r, err := New(cfg)
	must(e.t, err)
	for _, g := range r.ledGroups() {
		p := newPass(r, g)
		must(e.t, p.survey(e.t.Context(), r.state.Load()))
		must(e.t, p.run(e.t.Context()))
		total.failed, total.lastError = total.failed+p.failed, errors.Join(total.lastError, p.encodeErr)
	}
	total.done, total.waiting = r.Progress().Reencode.Count, r.Progress().Reencode.Waiting
	return total
}

func TestDataFollowsSchemeChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 2)
		w.putObjects(40, 30_000)
		w.putObjects(1, 9<<20) // several stripes in every scheme
		w.addNode(2)
		w.addNode(2)
		superseded, previous := 0, scheme42
		w.setScheme(scheme63)
		r, stop := w.start(w.config())
		defer stop()
		for _, s := range []erasure.Scheme{scheme63, {K: 1, M: 2}, scheme42} {
			w.setScheme(s)
			w.awaitScheme()
			w.readAll()
			superseded, previous = superseded+len(w.bodies)*previous.Shards(), s
			if n := w.checkShards(); n != superseded {
				t.Errorf("%s: %d shards are not current, want the %d that the reaper is to delete", s, n, superseded)
			}
			if n := w.countMisplaced(); n != 0 {
				t.Errorf("%s: %d shards are misplaced", s, n)
			}
		}
		if p := r.Progress(); p.Reencode.Count != 3*int64(len(w.bodies)) || p.Reencode.Failed != 0 || p.MovedShards != 0 {
			t.Errorf("%+v", p)
		}
	})
}

func TestReencodingObeysRatePauseAndNewTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 50_000
		w := newTestEnv(t, scheme42, 5, 2)
		w.putObjects(60, 30_000)
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{RebalanceBytesPerSecond: rate} })
		w.setScheme(scheme63)
		r, stop := w.start(w.config())
		w.waitFor("the first data", func() bool { return r.Progress().Reencode.Count > 0 })
		before := r.Progress().Reencode.Bytes
		time.Sleep(20 * time.Second)
		if n := r.Progress().Reencode.Bytes - before; n > 23*rate || n < 10*rate {
			t.Errorf("%d bytes were written in 20 s at %d bytes per second", n, rate)
		}
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{FullWidth: true, RebalancePaused: true} })
		time.Sleep(5 * time.Second)
		pending := w.countPending()
		time.Sleep(time.Minute)
		if n := w.countPending(); n != pending || n == 0 {
			t.Errorf("%d data IDs were pending before the pause, and %d after it", pending, n)
		}
		stop()
		w.setScheme(erasure.Scheme{K: 3, M: 3})
		_, stop = w.start(w.config())
		defer stop()
		w.awaitScheme()
		w.readAll()
		w.checkShards()
	})
}

// A forged block has a valid checksum. Encoding it would make the corruption permanent, and a
// forged parity block may be the only sign that something is wrong.
func TestInconsistentDataIsNotReencoded(t *testing.T) {
	for _, forged := range []int{0, 5} {
		w := newTestEnv(t, scheme42, 5, 2)
		w.putObjects(1, 30_000)
		ref := w.refs()[0]
		w.drives[ref.Drives[forged]].ForgeBlock(ref.Layout.Shard(ref.Data, forged), 0)
		w.setScheme(scheme63)
		if result := w.reencodeOnce(w.config()); result.done != 0 || !errors.Is(result.lastError, erasure.ErrInconsistentShards) {
			t.Errorf("shard %d: %+v", forged, result)
		}
		queued, err := shardmove.EachRecord(t.Context(), w.meta, ref.Data.Group(), shardmove.RepairQueueQuery, func(*metapb.DataRecord) error { return nil })
		if orphans := w.checkShards(); err != nil || queued != 1 || orphans != 0 {
			t.Errorf("shard %d: %d repairs are queued and %d shards were left behind: %v", forged, queued, orphans, err)
		}
	}
}

// faultyWriter calls hooks around each Put.
type faultyWriter struct {
	*fanout.Fanout
	wrapSource func(io.Reader) io.Reader
	afterPut   func(fanout.Ref)
}

func (f faultyWriter) Put(ctx context.Context, spec fanout.PutSpec, src io.Reader) ([]id.Drive, error) {
	if f.wrapSource != nil {
		src = f.wrapSource(src)
	}
	drives, err := f.Fanout.Put(ctx, spec, src)
	if err == nil && f.afterPut != nil {
		f.afterPut(fanout.Ref{Data: spec.Data, Layout: erasure.Layout{Generation: spec.Generation}, Drives: drives})
	}
	return drives, err
}

// bitFlipper simulates bad memory between decoding and encoding.
type bitFlipper struct{ io.Reader }

func (r bitFlipper) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		p[0] ^= 1
	}
	return n, err
}

func TestBadNewShardsAreNotSwappedIn(t *testing.T) {
	var w *testEnv
	for name, writer := range map[string]faultyWriter{
		"wrong data":    {wrapSource: func(r io.Reader) io.Reader { return bitFlipper{r} }},
		"forged parity": {afterPut: func(ref fanout.Ref) { w.drives[ref.Drives[8]].ForgeBlock(ref.Layout.Shard(ref.Data, 8), 0) }},
		"lost write":    {afterPut: func(ref fanout.Ref) { w.drives[ref.Drives[7]].Drop(ref.Layout.Shard(ref.Data, 7)) }},
	} {
		w = newTestEnv(t, scheme42, 5, 2)
		w.putObjects(3, 30_000)
		w.setScheme(scheme63)
		cfg := w.config()
		writer.Fanout, cfg.Shards = w.shards, &writer
		if result := w.reencodeOnce(cfg); result.done != 0 || result.failed != 3 {
			t.Fatalf("%s: %+v", name, result)
		}
		must(t, w.shards.Close())
		if n := w.checkShards(); n != 0 {
			t.Errorf("%s: %d shards were left behind", name, n)
		}
		w.readAll()
	}
}

func TestRacesWithTheSwap(t *testing.T) {
	var w *testEnv
	for name, c := range map[string]struct {
		swap        func(apply func() error) error
		scheme      erasure.Scheme // of the record afterwards; zero if there is none
		otherShards int            // shards that are not current
	}{
		"response lost": {func(apply func() error) error {
			must(t, apply())
			return kind.New(kind.Timeout, "no response")
		}, scheme63, 6},
		"data deleted": {func(apply func() error) error {
			_, err := w.engine.Delete(t.Context(), object.DeleteRequest{Bucket: "b", Key: "key0"})
			clear(w.bodies)
			return errors.Join(err, apply())
		}, erasure.Scheme{}, 6},
		"another leader has finished with another target": {func(apply func() error) error {
			w.setScheme(erasure.Scheme{K: 5, M: 5})
			w.reencodeOnce(w.config())
			w.setScheme(scheme63)
			return apply()
		}, erasure.Scheme{K: 5, M: 5}, 6},
	} {
		w = newTestEnv(t, scheme42, 5, 2)
		w.putObjects(1, 30_000)
		w.setScheme(scheme63)
		cfg := w.config()
		cfg.Metadata = &observedMetadata{Metadata: cfg.Metadata, swap: c.swap}
		w.reencodeOnce(cfg)
		must(t, w.shards.Close())
		var scheme erasure.Scheme
		for _, ref := range w.refs() {
			scheme = ref.Layout.Scheme
		}
		if n := w.checkShards(); n != c.otherShards || scheme != c.scheme {
			t.Errorf("%s: scheme %s and %d other shards, want %s and %d", name, scheme, n, c.scheme, c.otherShards)
		}
		w.readAll()
	}
}

func TestReaderFollowsReencodedData(t *testing.T) {
	w := newTestEnv(t, scheme42, 5, 2)
	w.putObjects(1, 30_000)
	old := w.refs()[0]
	reader, err := w.engine.Get(t.Context(), object.GetRequest{Bucket: "b", Key: "key0"})
	must(t, err)
	defer reader.Close()
	w.setScheme(scheme63)
	w.reencodeOnce(w.config())
	must(t, w.shards.Delete(t.Context(), old.Data, old.Drives))
	if n, err := reader.WriteTo(t.Context(), io.Discard); err != nil || n != int64(len(w.bodies["key0"])) {
		t.Errorf("read %d bytes: %v", n, err)
	}
}

func TestNarrowDataIsWidenedWhenItsNodeReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 2, 2)
		third := w.addNode(2)
		setAlive := func(alive bool) {
			for _, d := range third {
				w.layout.updateDrive(d, func(d *cluster.DriveView) { d.Alive = alive })
			}
		}
		w.setScheme(scheme42)
		w.putObjects(100, 20_000)
		time.Sleep(time.Second)
		setAlive(false)
		w.writeWith(erasure.Scheme{K: 2, M: 2})
		w.putObjects(5, 20_000)
		if result := w.reencodeOnce(w.config()); result.waiting != 5 || result.done+result.failed != 0 {
			t.Errorf("during the outage: %+v", result)
		}
		setAlive(true)
		if result := w.reencodeOnce(w.config()); result.done != 5 {
			t.Errorf("after the outage: %+v", result)
		}
		_, stop := w.start(w.config())
		defer stop()
		time.Sleep(time.Minute)
		w.putObjects(1, 20_000) // an upload that started during the outage
		w.awaitScheme()
		w.readAll()
	})
}

func TestReencodingRestoresParityOnFewerDrives(t *testing.T) {
	w := newTestEnv(t, scheme42, 2, 2)
	lost := w.addNode(2)
	w.putObjects(5, 30_000)
	for _, d := range lost {
		w.routes.Remove(d)
		w.layout.updateDrive(d, func(d *cluster.DriveView) { d.Alive, d.State = false, metapb.Drive_GONE })
	}
	w.setScheme(erasure.Scheme{K: 2, M: 2})
	if result := w.reencodeOnce(w.config()); result.done != 5 {
		t.Errorf("%+v", result)
	}
	w.checkShards()
	w.readAll()
}

func TestReencodingOutlastsHungDrive(t *testing.T) {
	for _, op := range []nodetest.Op{nodetest.Read, nodetest.Commit} {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, scheme42, 3, 2)
			w.putObjects(6, 30_000)
			w.setScheme(erasure.Scheme{K: 3, M: 3})
			resume := w.drives[w.driveIDs()[0]].Hang(op)
			r, stop := w.start(w.config())
			defer stop()
			w.waitFor("the failures", func() bool { return r.Progress().Reencode.Failed == 6 })
			resume()
			w.awaitScheme()
			w.checkShards()
			w.readAll()
		})
	}
}

func TestUnprotectedDataIsNotSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 1}, 1, 1)
		first := w.driveIDs()[0]
		w.putObjects(20, 20_000)
		added := w.addNode(3)
		for i, d := range added {
			w.layout.updateDrive(d, func(d *cluster.DriveView) { d.Changed = time.Unix(int64(i), 0) })
		}
		w.layout.update(func(v *cluster.View) {
			slices.SortFunc(v.Drives, func(a, b cluster.DriveView) int { return slices.Compare(a.ID[:], b.ID[:]) })
		})
		_, stop := w.start(w.config())
		defer stop()
		expectOn := func(d id.Drive) {
			t.Helper()
			time.Sleep(time.Minute)
			if used := slices.Collect(maps.Keys(w.bytesByDrive())); !slices.Equal(used, []id.Drive{d}) {
				t.Errorf("the data is on %s, want only %s", used, d)
			}
		}
		expectOn(first)
		w.layout.updateDrive(first, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		expectOn(added[0])
		w.setScheme(erasure.Scheme{K: 1, M: 2})
		w.awaitScheme()
		w.readAll()
	})
}

// staleMetadata behaves like a group that is revived from a replica without the latest
// reservations and swaps.
type staleMetadata struct{ shardmove.Metadata }

func (m staleMetadata) Apply(ctx context.Context, g uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if cmd.GetReserveGenerations() != nil || cmd.GetSwapLayout() != nil {
		return &metapb.Result{Generations: []uint32{1}}, nil
	}
	return m.Metadata.Apply(ctx, g, cmd)
}

func TestUnreadableSourceLeavesOtherGenerationsAlone(t *testing.T) {
	for _, size := range []int{30_000, 9 << 20} {
		w := newTestEnv(t, scheme42, 5, 2)
		w.putObjects(1, size)
		old := w.refs()[0]
		w.setScheme(scheme63)
		cfg := w.config()
		cfg.Metadata = staleMetadata{cfg.Metadata}
		w.reencodeOnce(cfg)
		must(t, w.shards.Delete(t.Context(), old.Data, old.Drives))
		if result := w.reencodeOnce(cfg); result.failed != 1 {
			t.Errorf("%d bytes: %+v", size, result)
		}
		must(t, w.shards.Close())
		left := 0
		for _, d := range w.drives {
			shards, err := d.List(t.Context(), node.Shard{}, 100)
			must(t, err)
			left += len(shards)
		}
		if left != scheme63.Shards() {
			t.Errorf("%d bytes: %d shards of the only generation are left, want %d", size, left, scheme63.Shards())
		}
	}
}

func TestRevertedChangeIsNotSwappedIn(t *testing.T) {
	w := newTestEnv(t, scheme42, 5, 2)
	w.putObjects(1, 30_000)
	w.setScheme(erasure.Scheme{K: 2, M: 1})
	cfg := w.config()
	cfg.Shards = faultyWriter{Fanout: w.shards, afterPut: func(fanout.Ref) { w.setScheme(scheme42) }}
	r, err := New(cfg)
	must(t, err)
	p := newPass(r, w.refs()[0].Data.Group())
	if err := p.run(t.Context()); err != nil || p.done+p.failed != 0 || w.refs()[0].Layout.Scheme != scheme42 {
		t.Errorf("the data has scheme %s: %v", w.refs()[0].Layout.Scheme, err)
	}
}

func TestReencodingWaitsForLaggingStandbys(t *testing.T) {
	w := newTestEnv(t, scheme42, 5, 2)
	w.putObjects(3, 30_000)
	w.setScheme(scheme63)
	cfg := w.config()
	cfg.StandbyLag = func(uint32) time.Duration { return time.Hour }
	if result := w.reencodeOnce(cfg); result.done != 0 || result.waiting != 3 {
		t.Errorf("%+v", result)
	}
}
