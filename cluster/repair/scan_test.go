package repair

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/rebalance"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/proto/metapb"
)

// pausedLayout keeps a Rebalancer from moving shards.
type pausedLayout struct{ shardmove.Layout }

func (l pausedLayout) View() *cluster.View {
	v := *l.Layout.View()
	v.Settings = proto.CloneOf(v.Settings)
	v.Settings.RebalancePaused = true
	return &v
}

type scanGroups struct{ cfg *Config }

func (g scanGroups) Groups() uint32             { return g.cfg.Metadata.Groups() }
func (g scanGroups) IsLeader(group uint32) bool { return g.cfg.Groups.IsLeader(group) }

// startScan runs the scan that queues the data of lost drives, until stop is called.
func (e *testEnv) startScan() (b *rebalance.Rebalancer, stop func()) {
	cfg := &e.repair.cfg
	b, err := rebalance.New(rebalance.Config{
		Metadata: cfg.Metadata, Shards: struct{ rebalance.Shards }{}, Drives: cfg.Drives, Layout: pausedLayout{cfg.Layout}, Repairs: e.repair,
		Groups: cfg.Groups, Members: func(context.Context) map[uint32][]id.Drive { return nil },
	})
	must(e.t, err)
	b.Wake()
	ctx, cancel := context.WithCancel(e.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { b.Run(ctx, jobs.New(scanGroups{cfg}, cfg.Logger)) })
	return b, func() {
		cancel()
		wg.Wait()
	}
}

// scan surveys every group once.
func (e *testEnv) scan() {
	b, stop := e.startScan()
	defer stop()
	for !b.Progress().Surveyed {
		time.Sleep(time.Millisecond)
	}
}

func (e *testEnv) countShardReads() (n int) {
	for _, d := range e.drives {
		n += d.Calls(nodetest.Verify) + d.Calls(nodetest.Read)
	}
	return n
}

// loseAndReturn queues the data of the first drive, as if it were lost, and then brings the drive back.
func (e *testEnv) loseAndReturn(meanwhile func()) {
	e.layout.view.Level = release.UnmarkedRepairs
	name := e.drives[0].Status().ID
	e.layout.updateDrive(name, setGone)
	meanwhile()
	e.scan()
	e.layout.updateDrive(name, func(d *cluster.DriveView) { d.State = metapb.Drive_ACTIVE })
}

func TestReturnedDriveCancelsItsRepairsWithoutReads(t *testing.T) {
	w := newTestEnv(t, 7)
	w.putSmallObjects(50)
	w.loseAndReturn(func() {})
	w.layout.view.Settings = &metapb.Settings{RepairBytesPerSecond: 1}
	w.repair.limiter.Reserve(1000) // earlier rebuilds have used up the rate limit
	before := w.countShardReads()
	w.repair.runIteration(t.Context())
	if n, st := w.countShardReads()-before, w.repair.Stats(); n != 0 || st.Queued != 0 || st.Rebuilt != 0 {
		t.Errorf("%d shards were read, stats = %+v", n, st)
	}
}

func TestReturnedDriveKeepsDamageReports(t *testing.T) {
	w := newTestEnv(t, 7)
	s := w.shards(w.drives[0])[0]
	w.loseAndReturn(func() {
		w.drives[0].FlipBit(s, 0, 0)
		must(t, w.repair.coordinator().QueueRepair(t.Context(), s.Data.Group(), [][]byte{s.Data[:]}))
	})
	w.repair.runIteration(t.Context())
	w.checkShardsMatchRecords()
}

// takeOffline makes a drive and its node unreachable for longer than the repair delay.
func (e *testEnv) takeOffline(i int) {
	e.drives[i].SetOffline(true)
	e.layout.updateDrive(e.drives[i].Status().ID, setOffline)
	e.layout.view.Nodes[i].Alive = false
	e.advanceMonitor(e.repair, e.repair.RepairAfter()+time.Minute)
}

// The cluster's scheme needs all drives, so the dead one is not marked as lost. The existing data has
// fewer shards.
func TestOlderSchemeIsRepairedWithTooFewDrivesForTheNewOne(t *testing.T) {
	w := newTestEnv(t, 7)
	w.layout.view.Scheme = erasure.Scheme{K: 5, M: 2}
	dead := w.drives[0].Status().ID
	w.takeOffline(0)
	w.repairUntilIdle()
	if w.isReferenced(dead) || w.driveState(dead) != metapb.Drive_ACTIVE {
		t.Errorf("referenced = %t, state = %s", w.isReferenced(dead), w.driveState(dead))
	}
	w.readWithout(1, 2)
}

// The number of corrupt shards must not be confused with the number of shards on overdue drives.
func TestScrubReportsCorruptionNextToOverdueDrive(t *testing.T) {
	w := newTestEnv(t, 6)
	w.takeOffline(0)
	w.repair.runIteration(t.Context())
	w.drives[1].FlipBit(w.shards(w.drives[1])[0], 0, 0)
	w.repair.scrub(t.Context(), false)
	w.repair.runIteration(t.Context())
	w.clock.advance(maxVerificationWait)
	w.repair.runIteration(t.Context())
	if st := w.repair.Stats(); st.Rebuilt != 1 {
		t.Errorf("stats = %+v, want 1 rebuilt shard", st)
	}
}

func TestNodeIsNotRebuiltUntilItsShardsFit(t *testing.T) {
	w := newTestEnv(t, 8)
	w.layout.view.Level = release.SchemeChanges
	for g := range w.meta.Groups() {
		_, err := w.meta.Apply(t.Context(), g+1, &metapb.Command{Op: &metapb.Command_CountData{CountData: &metapb.CountData{}}})
		must(t, err)
	}
	setRoom := func(room int64) {
		for _, d := range w.drives {
			w.layout.updateDrive(d.Status().ID, func(v *cluster.DriveView) {
				v.Status = d.Status()
				v.Status.FreeBytes, v.Status.ReclaimableBytes = shardmove.Margin(&v.Status), room
			})
		}
	}
	setRoom(1000)
	dead := w.drives[0].Status().ID
	if w.takeOffline(0); w.driveState(dead) != metapb.Drive_ACTIVE || len(w.repair.Overdue()) > 0 {
		t.Fatal("the rebuild has started although it does not fit")
	}
	setRoom(1 << 20)
	if w.advanceMonitor(w.repair, time.Minute); w.driveState(dead) != metapb.Drive_GONE {
		t.Error("the rebuild has not started although it fits")
	}
}

// Drive 0 is lost, drive 5 is offline, and drive 1 has silently corrupt shards.
func TestUnverifiedRebuildIsCheckedWhenTheDriveReturns(t *testing.T) {
	for _, level := range []release.Level{release.UnmarkedRepairs - 1, release.UnmarkedRepairs} {
		t.Run(fmt.Sprint("level", level), func(t *testing.T) {
			w := newTestEnv(t, 6)
			w.layout.view.Level = level
			w.layout.view.Settings = &metapb.Settings{RepairAfterMs: int64(24 * time.Hour / time.Millisecond)}
			w.addDrive()
			w.corruptSilently(1)
			w.drives[0].SetOffline(true)
			w.layout.updateDrive(w.drives[0].Status().ID, setOffline)
			w.layout.updateDrive(w.drives[0].Status().ID, setGone)
			away := w.drives[5]
			away.SetOffline(true)
			w.layout.updateDrive(away.Status().ID, setOffline)
			w.scan()
			for range 4 {
				w.repair.runIteration(t.Context())
				w.advanceMonitor(w.repair, 10*time.Minute)
			}
			away.SetOffline(false)
			w.layout.updateDrive(away.Status().ID, setOnline)
			for range 2 {
				w.clock.advance(maxBackoff)
				w.repair.runIteration(t.Context())
			}
			if st := w.repair.Stats(); st.Rebuilt == 0 || st.Disputed == 0 {
				t.Errorf("two of six shards are wrong, but idle=%v, %+v", w.repair.Idle(), st)
			}
		})
	}
}

// The report waits behind a rebuild that the rate limit slows down.
func TestReportedDamageCountsBeforeItIsChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 7)
		w.layout.view.Level, w.layout.view.Settings = release.UnmarkedRepairs, &metapb.Settings{RepairBytesPerSecond: 1000}
		w.repair.cfg.Now = time.Now
		w.putSmallObjects(200)
		time.Sleep(time.Second)
		w.put("last", make([]byte, 20_000))
		w.loseDrive(w.drives[0])
		w.scan()
		go w.repair.newRunner().Run(t.Context(), w.repair.job())
		if time.Sleep(time.Minute); w.repair.Stats().MostDamaged != 0 {
			t.Fatalf("stats = %+v before any report", w.repair.Stats())
		}
		last := slices.MaxFunc(w.refs(), func(a, b fanout.Ref) int { return id.CompareWriteOrder(a.Data, b.Data) }).Data
		must(t, w.repair.coordinator().QueueRepair(t.Context(), last.Group(), [][]byte{last[:]}))
		if time.Sleep(2 * time.Minute); w.repair.Stats().MostDamaged != 1 {
			t.Errorf("stats = %+v after the report", w.repair.Stats())
		}
	})
}
