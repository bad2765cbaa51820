package repair

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/node"
	"holdfast/node/drive"
	"holdfast/node/sketch"
	"holdfast/proto/metapb"
)

// diskDrive is a real drive that counts the shards that are verified one by one.
type diskDrive struct {
	*drive.Drive
	verifies *atomic.Int64
}

func (d diskDrive) Verify(ctx context.Context, s node.Shard, digest *sketch.Sketch) error {
	d.verifies.Add(1)
	return d.Drive.Verify(ctx, s, digest)
}

// copyShard copies a shard between drives. If forge is set, one byte of the copy differs, but its
// checksums are valid.
func copyShard(t *testing.T, from, to node.Drive, s node.Shard, forge bool) {
	t.Helper()
	spec, err := from.Stat(t.Context(), s)
	must(t, err)
	w, err := to.Create(t.Context(), spec)
	must(t, err)
	for n := range spec.Blocks() {
		block := node.AllocBlock(spec.BlockSize(n))
		_, err := from.ReadBlock(t.Context(), spec, n, 0, block)
		must(t, err)
		if forge && n == 0 {
			block[len(block)/2] ^= 1
		}
		must(t, w.WriteBlock(t.Context(), block, node.Checksum(block)))
	}
	must(t, w.Commit(t.Context()))
}

// moveToDisks replaces the fake drives with real ones that hold the same shards.
func (e *testEnv) moveToDisks() (disks []diskDrive, verifies *atomic.Int64) {
	verifies = new(atomic.Int64)
	for _, fake := range e.drives {
		d, err := drive.Open(e.t.Context(), drive.Config{
			Path: e.t.TempDir(), Cluster: id.Cluster{1}, Create: true, ID: fake.Status().ID, ReserveBytes: 1 << 20, SegmentBytes: 1 << 20, MemTableBytes: 2 << 20,
		})
		must(e.t, err)
		e.t.Cleanup(func() { must(e.t, d.Close()) })
		for _, s := range e.shards(fake) {
			copyShard(e.t, fake, d, s, false)
		}
		disks = append(disks, diskDrive{d, verifies})
		e.routes.Remove(d.ID())
		e.routes.Add(disks[len(disks)-1])
	}
	e.layout.update(func(v *cluster.View) { v.Level = release.DrivePasses })
	return disks, verifies
}

func TestScrubReadsOnlySuspectDataShardByShard(t *testing.T) {
	w := newTestEnv(t, 6)
	disks, verifies := w.moveToDisks()
	scrub := func(name string, wantVerifies int64, want Stats) {
		t.Helper()
		before := w.repair.Stats()
		_ = w.repair.scrubber.scrubFrom(t.Context(), &scrubPosition{Requested: w.clock.now()})
		st := w.repair.Stats()
		got := Stats{Verified: st.Verified - before.Verified, Damaged: st.Damaged - before.Damaged, Inconsistent: st.Inconsistent - before.Inconsistent, Unread: st.Unread}
		if n := verifies.Swap(0); got != want || n != wantVerifies {
			t.Errorf("%s: %d shards read one by one, want %d; got %+v, want %+v", name, n, wantVerifies, got, want)
		}
	}
	const all = 6 * shardedObjects
	scrub("intact", 0, Stats{Verified: all})

	shards := w.shards(w.drives[0])
	copyShard(t, w.drives[0], disks[0], shards[0], true)
	scrub("one forged byte", 6, Stats{Verified: all, Damaged: 1, Inconsistent: 1})

	copyShard(t, w.drives[0], disks[0], shards[0], false)
	must(t, disks[0].Delete(t.Context(), shards[1:2]))
	scrub("missing shard", 5, Stats{Verified: all, Damaged: 1})

	copyShard(t, w.drives[0], disks[0], shards[1], false)
	w.routes.Remove(disks[5].ID())
	scrub("offline drive", 0, Stats{Verified: all - shardedObjects, Unread: shardedObjects})
}

func TestPausedScrubReportsOverrunAndResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.repair.cfg.Now, w.repair.cfg.ScrubInterval = time.Now, minEstimateTime
		setPaused := func(paused bool) {
			w.layout.update(func(v *cluster.View) { v.Settings = &metapb.Settings{ScrubPaused: paused} })
		}
		setPaused(true)
		w.repair.Scrub(false)
		go w.repair.scrubLoop(t.Context())
		time.Sleep(time.Hour)
		if p := w.repair.ScrubProgress(); !p.Running || p.Overrun {
			t.Errorf("after an hour: %+v", p)
		}
		time.Sleep(minEstimateTime)
		if p := w.repair.ScrubProgress(); !p.Running || !p.Overrun {
			t.Errorf("after the interval: %+v", p)
		}
		setPaused(false)
		time.Sleep(time.Minute)
		if p, st := w.repair.ScrubProgress(), w.repair.Stats(); p.Running || p.Overrun || st.Scrubs != 1 {
			t.Errorf("after resuming: %+v, %d scrubs", p, st.Scrubs)
		}
	})
}

func TestScrubRateFollowsDriveSizeUnlessSet(t *testing.T) {
	const floor, terabyte = 32 << 20, 1_000_000_000_000
	for _, c := range []struct {
		interval  time.Duration
		set, want int64
	}{
		{30 * 24 * time.Hour, 0, floor},
		{24 * time.Hour, 0, 2 * 20 * terabyte / 86400},
		{-1, 0, floor},
		{24 * time.Hour, 1 << 20, 1 << 20},
	} {
		w := newTestEnv(t, 6)
		w.repair.cfg.ScrubInterval, w.repair.cfg.scrubBytesPerSecond = c.interval, floor
		w.layout.update(func(v *cluster.View) {
			v.Drives[2].Status.TotalBytes, v.Drives[2].Status.FreeBytes = 22*terabyte, 2*terabyte
			v.Settings = &metapb.Settings{ScrubBytesPerSecond: uint64(c.set)}
		})
		if got := w.repair.scrubber.driveScrubRate(); got != c.want {
			t.Errorf("interval %s, setting %d: got %d, want %d", c.interval, c.set, got, c.want)
		}
	}
}

func (l *fakeLayout) update(change func(*cluster.View)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(&l.view)
}
