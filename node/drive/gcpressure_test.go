package drive

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
)

// openSizedDrive opens a drive whose file system appears to have the given size, and to hold only
// the shard log and the blob files. Shards of at least 32 KiB are stored in blob files.
func openSizedDrive(t *testing.T, total int64) *Drive {
	t.Helper()
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.SegmentBytes, cfg.ReserveBytes, cfg.BlobBytes = 128<<10, 1280<<10, 32<<10
	cfg.FS = vfs.NewFaulty(vfs.OS{}, func(call vfs.Call) vfs.Fault {
		if call.Op != vfs.OpSpace {
			return vfs.Fault{}
		}
		free := total
		for _, dir := range []string{shardsName, blobsName} {
			_ = filepath.Walk(filepath.Join(cfg.Path, dir), func(_ string, info fs.FileInfo, err error) error {
				if err == nil && !info.IsDir() { // files are removed concurrently
					free -= info.Size()
				}
				return nil
			})
		}
		return vfs.Fault{Space: &vfs.Space{Total: total, Free: free}}
	})
	d := open(t, cfg)
	t.Cleanup(func() { closeDrive(t, d) })
	return d
}

// fillDrive writes shards, numbered from first, until the drive is full.
func fillDrive(t *testing.T, d *Drive, first int, length uint64) (written []node.Spec) {
	t.Helper()
	for n := first; ; n++ {
		s := testSpec(n, 65536, length)
		if err := tryPut(d, s, content(s, 1)); kind.Is(err, kind.Full) {
			return written
		} else if err != nil {
			t.Fatal(err)
		}
		written = append(written, s)
	}
}

func settledStatus(t *testing.T, d *Drive) node.Status {
	t.Helper()
	check(t, d.index.Flush())
	synctest.Wait() // for the collector
	d.space.invalidate()
	return d.Status()
}

func TestReclaimableSpaceCanBeWritten(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for _, length := range []uint64{4000, 200_000} { // in the log, and in blob files
		synctest.Test(t, func(t *testing.T) {
			d := openSizedDrive(t, 12<<20)
			var kept []node.Spec
			var gone []node.Shard
			for i := range 2000 {
				s := testSpec(i, 65536, 4000)
				put(t, d, s, content(s, 1))
				// The first segments lose too little to be worth collecting.
				if i < 600 && i%40 == 0 || i >= 600 && i%4 == 0 {
					gone = append(gone, s.Shard)
				} else {
					kept = append(kept, s)
				}
			}
			check(t, d.Delete(t.Context(), gone))
			st := settledStatus(t, d)
			if deleted := int64(350 * 4184); st.ReclaimableBytes < deleted*9/10 || st.ReclaimableBytes > deleted {
				t.Errorf("%d bytes are reclaimable, want about %d", st.ReclaimableBytes, deleted)
			}
			added := fillDrive(t, d, 10_000, length)
			// Headers, the ends of segments and the next segment take some of the space.
			claimed := st.FreeBytes + st.ReclaimableBytes - st.ReserveBytes
			if got := int64(len(added)) * int64(length); got < claimed*85/100 {
				t.Errorf("%d bytes were written in shards of %d, but %d were available", got, length, claimed)
			}
			wantShards(t, d, append(kept, added...))
		})
	}
}

func TestFullDriveAcceptsShardsAfterScatteredDeletions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := openSizedDrive(t, 6<<20)
		all := fillDrive(t, d, 0, 4000)
		if st := settledStatus(t, d); !st.ReadOnly {
			t.Fatalf("the drive rejects shards but is not read-only: %+v", st)
		}
		var gone []node.Shard
		for i := 0; i < len(all); i += 8 {
			gone = append(gone, all[i].Shard)
		}
		check(t, d.Delete(t.Context(), gone))
		if st := settledStatus(t, d); st.ReadOnly {
			t.Errorf("the drive is still read-only: %+v", st)
		}
	})
}

func TestOtherFilesGetReclaimableSpace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := openSizedDrive(t, 12<<20)
		var kept []node.Spec
		var gone []node.Shard
		for i := range 2000 {
			s := testSpec(i, 65536, 4000)
			if put(t, d, s, content(s, 1)); i%3 == 0 {
				gone = append(gone, s.Shard)
			} else {
				kept = append(kept, s)
			}
		}
		check(t, d.Delete(t.Context(), gone))
		st := settledStatus(t, d)
		write := func(n int64) error { return d.UseDirectory(n, func(vfs.FS, string) error { return nil }) }
		check(t, write(st.AvailableBytes()-st.ReserveBytes-st.ReclaimableBytes/2))
		if err := write(st.AvailableBytes()); !kind.Is(err, kind.Full) {
			t.Errorf("a write of all available bytes returned %v, want a lack of space", err)
		}
		wantShards(t, d, kept)
	})
}

func TestCollectorLeavesRoomToStayOnline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(vfstest.MemoryDir(t))
		space := useFakeSpaceFS(t, &cfg)
		cfg.SegmentBytes = 128 << 10
		d := open(t, cfg)
		defer closeDrive(t, d)
		var gone []node.Shard
		for i := range 200 {
			s := testSpec(i, 65536, 4000)
			if put(t, d, s, content(s, 1)); i%4 == 0 {
				gone = append(gone, s.Shard)
			}
		}
		check(t, d.Delete(t.Context(), gone))
		reclaimableAt := func(free int64) int64 {
			space.free.Store(free)
			d.space.invalidate()
			d.gc.wake()
			return settledStatus(t, d).ReclaimableBytes
		}
		before, offlineAt := reclaimableAt(1<<39), cfg.ReserveBytes/minFreeDivisor
		if got := reclaimableAt(offlineAt + cfg.SegmentBytes); got != before || before == 0 {
			t.Errorf("%d of %d reclaimable bytes are left, although the copies have no room", got, before)
		}
		if got := reclaimableAt(offlineAt + 2*cfg.SegmentBytes); got >= before {
			t.Errorf("%d of %d reclaimable bytes are left, although the copies have room", got, before)
		}
	})
}

func TestNewSegmentDoesNotMakeDriveReadOnly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := openSizedDrive(t, 2<<20+32<<10)
		for i := 0; ; i++ {
			put(t, d, testSpec(i, 65536, 4000), make([]byte, 4000))
			if st := settledStatus(t, d); st.ReadOnly {
				t.Fatalf("the drive is read-only, although its log has %d unused bytes: %+v", d.shard.UnusedBytes(), st)
			} else if st.FreeBytes < st.ReserveBytes {
				return
			}
		}
	})
}

func TestNearlyFullDriveTakesRandomOverwrites(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const total, length, writers = 24 << 20, 16_000, 8
		d := openSizedDrive(t, total)
		record := log.RecordSize(logPayloadSize(testSpec(0, 65536, length)))
		perWriter, overwrites := int(total*85/100/record/writers), int(3*total/record/writers)
		live := make([]node.Spec, perWriter*writers)
		for i := range live {
			live[i] = testSpec(i, 65536, length)
			put(t, d, live[i], content(live[i], 1))
		}
		settledStatus(t, d)
		var next atomic.Int64
		next.Store(int64(len(live)))
		var all sync.WaitGroup
		for w := range writers {
			all.Go(func() {
				own, random := live[w*perWriter:][:perWriter], rand.New(rand.NewPCG(1, uint64(w)))
				for i := range overwrites {
					s, slot := testSpec(int(next.Add(1)), 65536, length), random.IntN(perWriter)
					// The clock stands still, so the index's timer would not apply the deletion.
					err := errors.Join(tryPut(d, s, content(s, 1)), d.Delete(t.Context(), []node.Shard{own[slot].Shard}), d.index.Flush())
					if err != nil || d.ReadOnly() {
						t.Errorf("write %d: %v, status %+v", i, err, d.Status())
						return
					}
					own[slot] = s
				}
			})
		}
		if all.Wait(); t.Failed() {
			return
		}
		wantShards(t, d, live)
		amplification := float64(d.gc.written.Load()-int64(len(live))*record) / float64(int64(overwrites*writers)*record)
		if t.Logf("write amplification: %.1f", amplification); amplification > 12 {
			t.Error("the collector rewrites too much")
		}
	})
}

func TestCollectorYieldsUnlessWritesDependOnIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := testConfig(vfstest.MemoryDir(t))
		space := useFakeSpaceFS(t, &cfg)
		d := open(t, cfg)
		defer closeDrive(t, d)
		d.gc.stop()
		pause := func(free int64) time.Duration {
			space.free.Store(free)
			d.space.invalidate()
			p := gcPacer{d: d}
			p.pace(t.Context())
			time.Sleep(10 * time.Millisecond) // the work of one turn
			began := time.Now()
			p.pace(t.Context())
			p.turn.end()
			return time.Since(began)
		}
		if got := pause(1 << 39); got != 0 {
			t.Errorf("the collector paused for %s on an idle drive", got)
		}
		put(t, d, testSpec(1, 4096, 100), make([]byte, 100))
		if got := pause(1 << 39); got != 30*time.Millisecond {
			t.Errorf("the collector paused for %s on a busy drive, want 30ms", got)
		}
		if got := pause(cfg.ReserveBytes + 1); got != 0 {
			t.Errorf("the collector paused for %s on a full drive", got)
		}
	})
}

func TestDeletionIsKeptWhileOlderRecordsCanExist(t *testing.T) {
	c := gcCandidate{Segment: index.Segment{ID: 9}, obsoleteBefore: 5}
	for at, want := range map[log.Pos]bool{
		{Segment: 4, Offset: 64}: false,
		{Segment: 5, Offset: 64}: true,
		{Segment: 4, Offset: 65}: true, // for a stale copy, which can be in segments 5 to 9
	} {
		if got := c.needsDeletion(index.Deletion{At: at}); got != want {
			t.Errorf("deletion at %s: needed = %t, want %t", at, got, want)
		}
	}
}
