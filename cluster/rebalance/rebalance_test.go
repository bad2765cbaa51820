package rebalance

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta"
	"holdfast/node"
	"holdfast/object"
	"holdfast/proto/metapb"
)

var scheme42 = erasure.Scheme{K: 4, M: 2}

// Every shard must end up on a drive that placement selects, the old copies must be deleted, and
// the bytes moved must be close to the minimum.
func TestNewNodeReceivesProportionalShare(t *testing.T) {
	slowtest.Integration(t)
	for _, c := range []struct {
		scheme        erasure.Scheme
		nodes, drives int
	}{{scheme42, 3, 4}, {scheme42, 3, 2}, {erasure.Scheme{K: 5, M: 3}, 4, 2}, {erasure.Scheme{K: 2, M: 2}, 4, 1}, {scheme42, 1, 8}} {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, c.scheme, c.nodes, c.drives)
			w.putObjects(150, 30_000)
			before := w.bytesByDrive()
			b, stop := w.start(w.config())
			w.waitFor("idle", isBalanced(w, b))
			if p := b.Progress(); p.MovedShards != 0 {
				t.Errorf("%+v: %d shards moved although nothing had changed", c, p.MovedShards)
			}
			joined := w.addNode(c.drives)
			w.waitFor("level", isBalanced(w, b))
			time.Sleep(2 * time.Minute)
			stop()
			if n := w.checkShards(); n != 0 {
				t.Errorf("%+v: %d shards were left behind", c, n)
			}
			after := w.bytesByDrive()
			p, must := b.Progress(), minMovedBytes(before, after)
			t.Logf("%+v: moved %d bytes, the least possible is %d (%.3f), reported %d", c, p.MovedBytes, must, float64(p.MovedBytes)/float64(must), p.MinBytes)
			if float64(p.MovedBytes) > 1.1*float64(must) || p.MinBytes != must || p.LeftShards != 0 || len(p.Drives) != 0 {
				t.Errorf("%+v: %+v, the least possible is %d", c, p, must)
			}
			var sum, all int64
			for d, n := range after {
				if all += n; containsDrive(joined, d) {
					sum += n
				}
			}
			if share := float64(sum) * float64(c.nodes+1) / float64(all); share < 0.85 || share > 1.15 {
				t.Errorf("%+v: the new node has %.2f of its share", c, share)
			}
			w.readAll()
		})
	}
}

func containsDrive(all []id.Drive, d id.Drive) bool {
	for _, x := range all {
		if x == d {
			return true
		}
	}
	return false
}

// Drained drives must be retired once nothing references them.
func TestDrainEmptiesDriveAndNode(t *testing.T) {
	for what, whole := range map[string]bool{"a drive": false, "a node": true} {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, scheme42, 4, 3)
			leaving := w.layout.View().Drives[:1]
			if whole {
				leaving = w.layout.View().Drives[:3]
			}
			w.putObjects(100, 30_000)
			before := w.bytesByDrive()
			b, stop := w.start(w.config())
			defer stop()
			w.layout.update(func(v *cluster.View) {
				if whole {
					v.Nodes[0].State = metapb.Node_DRAINING
				}
			})
			if !whole {
				w.layout.updateDrive(leaving[0].ID, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
				_, err := w.meta.Apply(t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{
					StateOnly: true, Drive: &metapb.Drive{Id: leaving[0].ID[:], State: metapb.Drive_DRAINING}}}})
				must(t, err)
			}
			for i := range leaving {
				w.waitFor(what+" is retired", func() bool { return w.driveRecord(leaving[i].ID).State == metapb.Drive_RETIRED })
				if !w.driveRecord(leaving[i].ID).Removed {
					t.Errorf("%s: not marked as removed, so it would register again", what)
				}
			}
			w.waitFor("leftovers are cleared", func() bool { return w.checkShards() == 0 })
			for i := range leaving {
				if shards, _ := w.drives[leaving[i].ID].Contents(); len(shards) != 0 {
					t.Errorf("%s: %d shards are left on it", what, len(shards))
				}
			}
			if moved, need := b.Progress().MovedBytes, minMovedBytes(before, w.bytesByDrive()); float64(moved) > 1.1*float64(need) {
				t.Errorf("%s: moved %d bytes, the least possible is %d", what, moved, need)
			}
			w.readAll()
		})
	}
}

// A lost drive is retired only when no record references it and no group has a replica on it. A
// group that does not respond blocks retirement.
func TestLostDriveIsRetiredWhenUnreferenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 3)
		w.putObjects(20, 30_000)
		ref := w.refs()[0]
		lost, to := ref.Drives[0], id.Drive{}
		for _, d := range w.driveIDs() {
			if !slices.Contains(ref.Drives, d) {
				to = d
			}
		}
		for _, r := range w.refs() { // leave only one record that references the drive
			if i := slices.Index(r.Drives, lost); i >= 0 && r.Data != ref.Data {
				must(t, shardmove.Swap(t.Context(), w.meta, 1, r, []shardmove.Move{{Index: i}}))
			}
		}
		w.setDriveState(lost, metapb.Drive_GONE)
		w.layout.updateDrive(lost, func(d *cluster.DriveView) { d.State, d.Alive = metapb.Drive_GONE, false })
		cfg := w.config()
		var members atomic.Pointer[map[uint32][]id.Drive]
		all := cfg.Members(t.Context())
		members.Store(&all)
		cfg.Members = func(context.Context) map[uint32][]id.Drive { return *members.Load() }
		_, stop := w.start(cfg)
		defer stop()
		waits := func(why string) {
			t.Helper()
			if time.Sleep(10 * time.Minute); w.driveRecord(lost).State != metapb.Drive_GONE {
				t.Fatalf("retired although %s", why)
			}
		}
		waits("a record references it")
		has, silent := maps.Clone(all), maps.Clone(all)
		has[2] = append(slices.Clone(has[2]), lost)
		members.Store(&has)
		waits("a record and a group reference it")
		must(t, shardmove.Swap(t.Context(), w.meta, 1, ref, []shardmove.Move{{Index: 0, To: to}}))
		waits("a group has a replica there")
		delete(silent, 3)
		members.Store(&silent)
		waits("the members of a group are unknown")
		members.Store(&all)
		w.waitFor("it is retired", func() bool { return w.driveRecord(lost).State == metapb.Drive_RETIRED })
		if w.driveRecord(lost).Removed {
			t.Error("drive is marked as removed although no operator removed it")
		}
	})
}

// slowScanMetadata makes scans for a drive time out after eight seconds, as in a very large group.
type slowScanMetadata struct {
	shardmove.Metadata
	walks *atomic.Int64
}

func (m slowScanMetadata) Query(ctx context.Context, g uint32, q *metapb.Query) (*metapb.Answer, error) {
	if len(q.GetScanData().GetOnDrive()) == 0 {
		return m.Metadata.Query(ctx, g, q)
	}
	m.walks.Add(1)
	time.Sleep(8 * time.Second)
	return nil, kind.New(kind.Timeout, "too many records")
}

// Scans that time out must back off, because the group's leader keeps running them after the caller
// has stopped waiting.
func TestRetirementScansBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 3)
		w.layout.updateDrive(w.driveIDs()[0], func(d *cluster.DriveView) { d.State, d.Alive = metapb.Drive_GONE, false })
		cfg, walks := w.config(), &atomic.Int64{}
		cfg.Metadata = slowScanMetadata{cfg.Metadata, walks}
		_, stop := w.start(cfg)
		defer stop()
		time.Sleep(time.Hour)
		if n := walks.Load(); n < 20 || n > 50 {
			t.Errorf("%d scans of 8 s in an hour", n)
		}
	})
}

// A write to a draining drive commits after the drive was retired. Its shards must be rebuilt on
// other drives.
func TestReferencedRetiredDriveIsMarkedLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 3)
		w.putObjects(20, 30_000)
		d := w.layout.View().Drives[0].ID
		_, err := w.meta.Apply(t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{
			StateOnly: true, Drive: &metapb.Drive{Id: d[:], State: metapb.Drive_RETIRED, Removed: true}}}})
		must(t, err)
		w.layout.updateDrive(d, func(d *cluster.DriveView) { d.State, d.Removed, d.Changed = metapb.Drive_RETIRED, true, time.Now() })
		_, stop := w.start(w.config())
		defer stop()
		w.waitFor("it counts as lost", func() bool { return w.driveRecord(d).State == metapb.Drive_GONE })
		if !w.driveRecord(d).Removed {
			t.Error("drive is not marked as removed, so it would register again")
		}
	})
}

// The drain may have been canceled while the records were being scanned.
func TestDriveIsNotRetiredAfterLayoutChange(t *testing.T) {
	w := newTestEnv(t, scheme42, 4, 3)
	d, other := w.layout.View().Drives[0].ID, w.layout.View().Drives[1].ID
	looked := w.setDriveState(d, metapb.Drive_DRAINING)
	now := w.setDriveState(d, metapb.Drive_ACTIVE)
	if _, err := shardmove.CompleteRemoval(t.Context(), w.meta, 1, d, metapb.Drive_RETIRED, looked); !kind.Is(err, kind.Conflict) || w.driveRecord(d).State != metapb.Drive_ACTIVE {
		t.Errorf("%v, and it is %s", err, w.driveRecord(d).State)
	}
	if next, err := shardmove.CompleteRemoval(t.Context(), w.meta, 1, d, metapb.Drive_RETIRED, now); err != nil || w.driveRecord(d).State != metapb.Drive_RETIRED {
		t.Errorf("%v, and it is %s", err, w.driveRecord(d).State)
	} else if _, err := shardmove.CompleteRemoval(t.Context(), w.meta, 1, other, metapb.Drive_RETIRED, next); err != nil {
		t.Errorf("the returned layout version was rejected by the next call: %v", err)
	}
}

// setDriveState changes the recorded state of a drive and returns the new layout version.
func (e *testEnv) setDriveState(d id.Drive, s metapb.Drive_State) uint64 {
	e.t.Helper()
	res, err := e.meta.Apply(e.t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDrive{PutDrive: &metapb.PutDrive{
		StateOnly: true, Drive: &metapb.Drive{Id: d[:], State: s}}}})
	must(e.t, err)
	return res.LayoutVersion
}

func (e *testEnv) driveRecord(d id.Drive) *metapb.Drive {
	e.t.Helper()
	a, err := e.meta.Query(e.t.Context(), meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListDrives{ListDrives: &metapb.ListDrives{}}})
	must(e.t, err)
	for _, rec := range a.Drives {
		if string(rec.Id) == string(d[:]) {
			return rec
		}
	}
	e.t.Fatalf("no drive %s", d)
	return nil
}

// The transfer rate must follow the configured limit, including changes to it.
func TestMovesRespectRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 2)
		w.putObjects(100, 100_000)
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{RebalanceBytesPerSecond: 10_000} })
		b, stop := w.start(w.config())
		defer stop()
		w.waitFor("idle", isBalanced(w, b))
		w.addNode(2)
		w.waitFor("moves have started", func() bool { return b.Progress().MovedShards > 3 })
		begin, from := time.Now(), b.Progress().MovedBytes
		time.Sleep(40 * time.Second)
		p := b.Progress()
		if rate := float64(p.MovedBytes-from) / time.Since(begin).Seconds(); rate > 11_000 || rate < 7_000 {
			t.Errorf("%.0f bytes per second, want 10000", rate)
		}
		if p.Limit != 10_000 || p.BytesPerSecond < 7_000 || p.BytesPerSecond > 13_000 || p.Eta <= 0 || p.Eta > 10*time.Minute {
			t.Errorf("%+v", p)
		}
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{RebalanceBytesPerSecond: 100_000} })
		begin, from = time.Now(), b.Progress().MovedBytes
		w.waitFor("level", isBalanced(w, b))
		if rate := float64(b.Progress().MovedBytes-from) / time.Since(begin).Seconds(); rate > 130_000 || rate < 25_000 {
			t.Errorf("%.0f bytes per second, want up to 100000", rate)
		}
	})
}

func TestPauseAndResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 2)
		w.putObjects(100, 100_000)
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{RebalanceBytesPerSecond: 50_000} })
		b, stop := w.start(w.config())
		defer stop()
		w.addNode(2)
		w.waitFor("moves have started", func() bool { return b.Progress().MovedShards > 3 })
		w.layout.update(func(v *cluster.View) {
			v.Settings = &metapb.Settings{RebalanceBytesPerSecond: 50_000, RebalancePaused: true}
		})
		time.Sleep(time.Minute) // let the moves in progress finish
		before := b.Progress()
		if !before.Paused || before.LeftShards == 0 {
			t.Fatalf("%+v", before)
		}
		time.Sleep(30 * time.Minute)
		if after := b.Progress(); after.MovedShards != before.MovedShards || after.LeftShards == 0 {
			t.Fatalf("moved %d shards while paused; %d are left", after.MovedShards-before.MovedShards, after.LeftShards)
		}
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{} })
		w.waitFor("level", isBalanced(w, b))
		if p := b.Progress(); float64(p.MovedBytes) > 1.1*float64(p.MinBytes) {
			t.Errorf("moved %d bytes, the least possible is %d", p.MovedBytes, p.MinBytes)
		}
	})
}

// A new Rebalancer resumes from the records alone, and repeats only the moves that were in
// progress.
func TestInterruptedRebalanceIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 2)
		w.putObjects(100, 100_000)
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{RebalanceBytesPerSecond: 50_000} })
		before := w.bytesByDrive()
		w.addNode(2)
		var moved int64
		for n := range 4 {
			b, stop := w.start(w.config())
			if n < 3 {
				w.waitFor("moves have started", func() bool { return b.Progress().MovedShards > 5 })
			} else {
				w.waitFor("level", isBalanced(w, b))
				time.Sleep(2 * time.Minute)
			}
			stop()
			moved += b.Progress().MovedBytes
		}
		if need := minMovedBytes(before, w.bytesByDrive()); float64(moved) > 1.1*float64(need) {
			t.Errorf("moved %d bytes, the least possible is %d", moved, need)
		}
		// The only orphans are the leftovers of the interrupted runs.
		if n := w.checkShards(); n > 3*(5+8+8) {
			t.Errorf("%d shards are orphans", n)
		}
		w.readAll()
	})
}

// Two rebalancers both act as the leader of every group.
func TestConcurrentRebalancersAreSafe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 2)
		w.putObjects(60, 30_000)
		w.addNode(2)
		first, stopFirst := w.start(w.config())
		second, stopSecond := w.start(w.config())
		w.waitFor("level", isBalanced(w, first))
		w.waitFor("level", isBalanced(w, second))
		time.Sleep(2 * time.Minute)
		stopFirst()
		stopSecond()
		w.checkShards()
		w.readAll()
	})
}

// Readers look up objects before, during and after their shards move. Within the grace period, no
// reader may find a shard missing.
func TestReadsSucceedDuringRebalance(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 2)
		w.putObjects(30, 300_000)
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{RebalanceBytesPerSecond: 20_000} })
		for _, d := range w.drives {
			d.SetDelay(nodetest.Read, 20*time.Millisecond)
		}
		b, stop := w.start(w.config())
		w.layout.update(func(v *cluster.View) { v.Nodes[1].State = metapb.Node_DRAINING })
		ctx, cancel := context.WithCancel(t.Context())
		var readers sync.WaitGroup
		reads := make([]int, 12)
		for n := range reads {
			wait := 300 * time.Millisecond // delay between the lookup and the read
			if n > 1 {
				wait = time.Duration(n) * 4 * time.Second
			}
			readers.Go(func() {
				for ctx.Err() == nil {
					for key := range w.bodies {
						switch err := w.readAfterDelay(ctx, key, wait); {
						case ctx.Err() != nil:
							return
						case err != nil:
							t.Errorf("%s: %v", key, err)
							return
						}
						reads[n]++
					}
				}
			})
		}
		w.waitFor("level", isBalanced(w, b))
		time.Sleep(90 * time.Second) // let the leftovers be deleted
		cancel()
		readers.Wait()
		stop()
		if n := w.damage.Load(); n != 0 {
			t.Errorf("readers missed %d shards", n)
		}
		if n := w.checkShards(); n != 0 {
			t.Errorf("%d shards were left behind", n)
		}
		for n := range reads {
			if reads[n] < 3 {
				t.Errorf("reader %d read %d objects", n, reads[n])
			}
		}
	})
}

// Shards destined for a full drive stay in place, unless their drive is draining, in which case
// they move elsewhere. Placement is corrected once the drive has free space.
func TestTargetDriveFillsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(100, 30_000)
		full := w.addNode(3)[0]
		w.drives[full].Fail(nodetest.Create, kind.New(kind.Full, "the reserve is reached"), 10)
		leaving := w.layout.View().Drives[1].ID
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		b, stop := w.start(w.config())
		defer stop()
		w.waitFor("the draining drive is empty", func() bool { return w.bytesByDrive()[leaving] == 0 })
		time.Sleep(10 * time.Minute)
		if shards, _ := w.drives[full].Contents(); len(shards) != 10 {
			t.Errorf("%d shards are on the full drive, want 10", len(shards))
		}
		if n := w.drives[full].Calls(nodetest.Create); n > 400 {
			t.Errorf("the full drive received %d create calls", n)
		}
		if p := b.Progress(); p.LeftShards == 0 {
			t.Errorf("%+v", p)
		}
		w.drives[full].Fail(nodetest.Create, nil, 0)
		w.waitFor("level", isBalanced(w, b))
		time.Sleep(2 * time.Minute)
		w.readAll()
		if n := w.checkShards(); n != 0 {
			t.Errorf("%d shards were left behind", n)
		}
	})
}

// An outage alone must not move any shards. Draining an offline drive rebuilds its shards instead
// of copying them.
func TestOfflineDriveCausesNoMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 2)
		w.putObjects(60, 30_000)
		b, stop := w.start(w.config())
		defer stop()
		away := w.layout.View().Drives[3].ID
		out := func(is bool) {
			w.drives[away].SetOffline(is)
			w.layout.updateDrive(away, func(d *cluster.DriveView) { d.Alive = !is })
		}
		out(true)
		time.Sleep(time.Hour)
		if p := b.Progress(); p.MovedShards != 0 {
			t.Fatalf("%d shards were moved because of an outage", p.MovedShards)
		}
		w.putObjects(40, 30_000) // written to other drives
		out(false)
		w.waitFor("level", isBalanced(w, b))
		if p := b.Progress(); p.MovedShards == 0 {
			t.Fatal("data written during the outage was not moved to the drive")
		}
		out(true)
		w.layout.updateDrive(away, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		w.waitFor("empty", func() bool { return w.bytesByDrive()[away] == 0 })
		w.readAll()
	})
}

func TestUnreadableShardIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(30, 30_000)
		leaving := w.layout.View().Drives[1].ID
		shards, _ := w.drives[leaving].Contents()
		for i, s := range shards {
			if i%2 == 0 {
				w.drives[leaving].FlipBit(s, 0, 9)
			}
		}
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		_, stop := w.start(w.config())
		w.waitFor("empty", func() bool { return w.bytesByDrive()[leaving] == 0 })
		time.Sleep(2 * time.Minute)
		stop()
		if n := w.checkShards(); n != 0 {
			t.Errorf("%d shards were left behind", n)
		}
		w.readAll()
	})
}

// A delayed sweep may have deleted the new copy.
func TestOldCopyIsKeptIfNewCopyIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(30, 30_000)
		leaving := w.layout.View().Drives[1].ID
		old, _ := w.drives[leaving].Contents()
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		_, stop := w.start(w.config())
		defer stop()
		w.waitFor("empty", func() bool { return w.bytesByDrive()[leaving] == 0 })
		lost := 0
		for _, ref := range w.refs() {
			for i, d := range ref.Drives {
				s := node.Shard{Data: ref.Data, Index: uint8(i)}
				if lost < 5 && containsShard(old, s) {
					w.drives[d].Drop(s)
					lost++
				}
			}
		}
		time.Sleep(3 * time.Minute)
		if left, _ := w.drives[leaving].Contents(); lost == 0 || len(left) != lost {
			t.Errorf("%d old shards are left, %d new ones were lost", len(left), lost)
		}
		queued := 0
		for g := uint32(1); g <= testGroups; g++ {
			a, err := w.meta.Query(t.Context(), g, &metapb.Query{Op: &metapb.Query_ScanRepair{ScanRepair: &metapb.ScanRepair{}}})
			must(t, err)
			queued += len(a.Data)
		}
		if queued != lost {
			t.Errorf("%d data IDs are queued for repair, %d shards were lost", queued, lost)
		}
	})
}

// A shard moves from drive A to drive B, and back to A before the old copy is due for deletion.
func TestShardMovedBackIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(20, 30_000)
		leaving := w.layout.View().Drives[1].ID
		before := w.refs()
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		_, stop := w.start(w.config())
		defer stop()
		w.waitFor("empty", func() bool { return w.bytesByDrive()[leaving] == 0 })
		w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{RebalancePaused: true} })
		for n, ref := range w.refs() {
			for i := range ref.Drives {
				if before[n].Drives[i] == leaving {
					must(t, shardmove.Swap(t.Context(), w.meta, 1, ref, []shardmove.Move{{Index: i, To: leaving}}))
				}
			}
		}
		time.Sleep(5 * time.Minute)
		if left, _ := w.drives[leaving].Contents(); len(left) == 0 {
			t.Fatal("no shard went back")
		}
		w.checkShards()
	})
}

// A rejected move must not be counted, and must not cause any deletion.
func TestMoveIsRejectedIfRecordChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(40, 30_000)
		leaving := w.layout.View().Drives[1].ID
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		cfg := w.config()
		m := &conflictInjector{testEnv: w}
		cfg.Metadata = m
		b, stop := w.start(cfg)
		w.waitFor("empty", func() bool { return w.bytesByDrive()[leaving] == 0 })
		w.waitFor("level", isBalanced(w, b))
		time.Sleep(2 * time.Minute)
		stop()
		if p := b.Progress(); m.conflicts == 0 || p.MovedShards != int64(m.swapped) {
			t.Errorf("%d shards were counted, %d were moved; %d conflicts were injected", p.MovedShards, m.swapped, m.conflicts)
		}
		w.checkShards() // copies from rejected moves remain as orphans
		w.readAll()
	})
}

// conflictInjector moves another shard of the same data before every third swap.
type conflictInjector struct {
	*testEnv
	mu                 sync.Mutex
	calls              int
	conflicts, swapped int
}

func (i *conflictInjector) Groups() uint32 { return i.meta.Groups() }
func (i *conflictInjector) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	return i.meta.Query(ctx, group, q)
}
func (i *conflictInjector) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	c := cmd.GetSwapDrives()
	if c == nil {
		return i.meta.Apply(ctx, group, cmd)
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.calls++; i.calls%3 == 1 {
		if err := i.injectConflict(ctx, group, c); err != nil {
			return nil, err
		}
	}
	res, err := i.meta.Apply(ctx, group, cmd)
	if err == nil {
		i.swapped++
	}
	return res, err
}

// injectConflict moves a different shard of the data to the target drive of the pending swap.
func (i *conflictInjector) injectConflict(ctx context.Context, group uint32, c *metapb.SwapDrives) error {
	a, err := i.meta.Query(ctx, group, &metapb.Query{Op: &metapb.Query_GetData{GetData: &metapb.GetData{DataIds: [][]byte{c.DataId}}}})
	if err != nil {
		return err
	}
	ref, err := shardmove.RefFromRecord(a.Data[0])
	if err != nil {
		return err
	}
	stays, to := -1, id.Drive{}
	for _, s := range c.Swaps {
		if string(s.From) == string(s.To) {
			stays = int(s.Index)
		} else {
			to = id.Drive(s.To)
		}
	}
	if err := i.shards.Rebuild(ctx, ref, []int{stays}, []id.Drive{to}); err != nil {
		return err
	}
	i.conflicts++
	return shardmove.Swap(ctx, i.meta, 1, ref, []shardmove.Move{{Index: stays, To: to}})
}

func containsShard(all []node.Shard, s node.Shard) bool {
	for _, x := range all {
		if x == s {
			return true
		}
	}
	return false
}

func TestLeftoversAreKeptWhileGroupIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(30, 30_000)
		leaving := w.layout.View().Drives[1].ID
		old, _ := w.drives[leaving].Contents()
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		_, stop := w.start(w.config())
		defer stop()
		w.waitFor("empty", func() bool { return w.bytesByDrive()[leaving] == 0 })
		w.meta.FailQueries(errors.New("no leader"))
		time.Sleep(5 * time.Minute)
		if left, _ := w.drives[leaving].Contents(); len(left) != len(old) {
			t.Errorf("%d of %d old shards are left", len(left), len(old))
		}
		w.meta.FailQueries(nil)
	})
}

func TestDataDeletedDuringMoveLeavesNoCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(20, 30_000)
		leaving := w.layout.View().Drives[1].ID
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		cfg := w.config()
		cfg.Metadata = deleteBeforeSwap{w}
		b, stop := w.start(cfg)
		w.waitFor("surveyed", func() bool { return b.Progress().Surveyed && b.Progress().LeftShards == 0 })
		time.Sleep(2 * time.Minute)
		stop()
		if b.Progress().MovedShards != 0 || len(w.refs()) != 0 {
			t.Fatalf("%d shards were moved, %d data IDs are left", b.Progress().MovedShards, len(w.refs()))
		}
		shards := 0
		for _, d := range w.drives {
			s, _ := d.Contents()
			shards += len(s)
		}
		if shards != 20*6 { // the original shards are left to the reaper
			t.Errorf("%d shards, want %d", shards, 20*6)
		}
	})
}

// deleteBeforeSwap deletes all objects before the first swap.
type deleteBeforeSwap struct{ *testEnv }

func (d deleteBeforeSwap) Groups() uint32 { return d.meta.Groups() }
func (d deleteBeforeSwap) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	return d.meta.Query(ctx, group, q)
}
func (d deleteBeforeSwap) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if cmd.GetSwapDrives() != nil {
		for key := range d.bodies {
			_, err := d.engine.Delete(ctx, object.DeleteRequest{Bucket: "b", Key: key})
			if err != nil {
				return nil, err
			}
		}
	}
	return d.meta.Apply(ctx, group, cmd)
}
