package rebalance

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// countDataOn returns the number of data IDs that have a shard on any of the drives.
func (e *testEnv) countDataOn(drives ...id.Drive) (n int) {
	for _, ref := range e.refs() {
		if slices.ContainsFunc(ref.Drives, func(d id.Drive) bool { return slices.Contains(drives, d) }) {
			n++
		}
	}
	return n
}

func (e *testEnv) loseDrives(drives ...id.Drive) {
	for _, d := range drives {
		e.layout.updateDrive(d, func(d *cluster.DriveView) { d.State, d.Alive = metapb.Drive_GONE, false })
	}
}

// Neither a slow re-encoding nor a pause may delay the rebuild of lost shards.
func TestLostShardsAreQueuedWithinSeconds(t *testing.T) {
	for _, paused := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, scheme42, 6, 2)
			w.putObjects(60, 100_000)
			w.setScheme(scheme63)
			w.layout.update(func(v *cluster.View) {
				v.Settings = &metapb.Settings{FullWidth: true, RebalanceBytesPerSecond: 1000, RebalancePaused: paused}
			})
			_, stop := w.start(w.config())
			defer stop()
			time.Sleep(time.Minute)
			lost := w.driveIDs()[:2]
			w.loseDrives(lost...)
			time.Sleep(5 * time.Second)
			if got, want := w.repairs.countQueued(), w.countDataOn(lost...); got != want || want == 0 {
				t.Errorf("paused %v: %d data IDs are queued, want %d", paused, got, want)
			}
		})
	}
}

func TestOneScanCoversAllLostDrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 6, 2)
		w.putObjects(60, 20_000)
		cfg := w.config()
		meta := &observedMetadata{Metadata: cfg.Metadata}
		cfg.Metadata, cfg.Members = meta, noMembers
		w.loseDrives(w.driveIDs()[:2]...)
		_, stop := w.start(cfg)
		defer stop()
		time.Sleep(5 * time.Second)
		if n := meta.scanned.Load(); n != 60 || w.repairs.countQueued() == 0 {
			t.Errorf("%d records were scanned and %d queued, want all 60 scanned once", n, w.repairs.countQueued())
		}
	})
}

// The process restarts more often than a survey takes.
func TestLongScanResumesAfterRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 2)
		w.putObjects(400*testGroups, 17_000)
		lost := w.driveIDs()[0]
		w.loseDrives(lost)
		cfg := w.config()
		cfg.Metadata, cfg.Members, cfg.recordsPerSecond = smallPages{cfg.Metadata}, noMembers, 1 // 2 minutes for all groups
		for range 3 {
			_, stop := w.start(cfg)
			time.Sleep(90 * time.Second)
			stop()
		}
		if got, want := w.repairs.countQueued(), w.countDataOn(lost); got != want {
			t.Errorf("%d data IDs are queued, want %d", got, want)
		}
	})
}

// An upload that began before a scheme change can commit after all other data has been re-encoded.
func TestLateDataIsReencoded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 5, 2)
		w.setScheme(scheme63)
		_, stop := w.start(w.config())
		defer stop()
		time.Sleep(time.Hour)
		w.putObjects(3, 20_000)
		time.Sleep(30 * time.Second)
		if n := w.countPending(); n != 0 {
			t.Errorf("%d data IDs are still pending", n)
		}
	})
}

func TestBlockedReencodingReportsItsReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 2}, 3, 2)
		w.putObjects(10, 20_000)
		w.setScheme(scheme42)
		for _, d := range w.driveIDs() {
			w.layout.updateDrive(d, func(d *cluster.DriveView) { d.Status.ReadOnly = true })
		}
		b, stop := w.start(w.config())
		defer stop()
		time.Sleep(time.Minute)
		if p := b.Progress().Reencode; p.Waiting != 10 || p.NoSpace != 10 || p.Count != 0 {
			t.Errorf("%+v", p)
		}
	})
}

// A shard was being written to the drive when it was marked as lost.
func TestLateReferenceToLostDriveIsQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 2)
		lost := w.driveIDs()[0]
		w.loseDrives(lost)
		w.putObjects(1, 20_000)
		cfg := w.config()
		cfg.Members = noMembers
		_, stop := w.start(cfg)
		defer stop()
		time.Sleep(time.Minute)
		must(t, shardmove.Swap(t.Context(), w.meta, 1, w.refs()[0], []shardmove.Move{{Index: 0, To: lost}}))
		time.Sleep(maxRetryInterval)
		if n := w.repairs.countQueued(); n != 1 {
			t.Errorf("%d data IDs are queued, want 1", n)
		}
	})
}

// Only a change of the cluster can unblock the data, so further scans would be wasted.
func TestDataWithoutSpareDriveIsNotScannedRepeatedly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 2)
		w.putObjects(10, 20_000)
		w.repairs.overdue = w.driveIDs()[:1]
		w.layout.updateDrive(w.repairs.overdue[0], func(d *cluster.DriveView) { d.Alive = false })
		cfg := w.config()
		meta := &observedMetadata{Metadata: cfg.Metadata}
		cfg.Metadata = meta
		_, stop := w.start(cfg)
		defer stop()
		time.Sleep(time.Hour)
		if n := meta.scanned.Load(); n != 10 {
			t.Errorf("%d records were scanned, want 10", n)
		}
	})
}

func TestLateReferenceIsQueuedWhileWorkIsPending(t *testing.T) {
	for name, s := range map[string]*metapb.Settings{"paused": {FullWidth: true, RebalancePaused: true}, "slow": {FullWidth: true, RebalanceBytesPerSecond: 1000}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestEnv(t, scheme42, 6, 2)
				lost := w.driveIDs()[0]
				w.loseDrives(lost)
				w.putObjects(90, 100_000)
				w.setScheme(scheme63)
				w.layout.update(func(v *cluster.View) { v.Settings = s })
				cfg := w.config()
				cfg.Members = noMembers
				_, stop := w.start(cfg)
				defer stop()
				time.Sleep(time.Minute)
				refs := w.refs()
				must(t, shardmove.Swap(t.Context(), w.meta, 1, refs[len(refs)-1], []shardmove.Move{{Index: 0, To: lost}}))
				time.Sleep(time.Hour)
				if n := w.repairs.countQueued(); n != 1 {
					t.Errorf("%d data IDs are queued, want 1; %d on the lost drive, %d pending", n, w.countDataOn(lost), w.countPending())
				}
			})
		})
	}
}
