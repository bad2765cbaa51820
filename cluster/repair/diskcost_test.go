package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/node/sketch"
)

// countingDisk counts what a drive would cost on a hard disk. Shards lie in the order in which they
// were created. Only prefetched shards are cached, and concurrent commits share a sync.
type countingDisk struct {
	node.Drive

	mu           sync.Mutex
	position     map[node.Shard]int
	head         int
	cached       map[node.Shard]bool
	syncEnds     time.Time
	seeks, syncs int
	bytesRead    int64
}

// readLocked counts a read from shard s, unless the shard is cached.
func (d *countingDisk) readLocked(s node.Shard, bytes int64) {
	if d.cached[s] {
		return
	}
	if d.position[s] != d.head && d.position[s] != d.head+1 {
		d.seeks++
	}
	d.head, d.bytesRead = d.position[s], d.bytesRead+bytes
}

func (d *countingDisk) read(s node.Shard, bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readLocked(s, bytes)
}

func (d *countingDisk) ReadBlock(ctx context.Context, want node.Spec, n, off int, dst []byte) (uint64, error) {
	d.read(want.Shard, int64(len(dst)))
	return d.Drive.ReadBlock(ctx, want, n, off, dst)
}

func (d *countingDisk) Verify(ctx context.Context, s node.Shard, digest *sketch.Sketch) error {
	if spec, err := d.Stat(ctx, s); err == nil {
		d.read(s, int64(spec.Length))
	}
	return d.Drive.Verify(ctx, s, digest)
}

func (d *countingDisk) Prefetch(ctx context.Context, shards []node.Shard) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range slices.SortedFunc(slices.Values(shards), func(a, b node.Shard) int { return cmp.Compare(d.position[a], d.position[b]) }) {
		if spec, err := d.Stat(ctx, s); err == nil {
			d.readLocked(s, int64(spec.Length))
			d.cached[s] = true
		}
	}
	return nil
}

func (d *countingDisk) Create(ctx context.Context, spec node.Spec) (node.Writer, error) {
	d.mu.Lock()
	d.position[spec.Shard] = len(d.position)
	d.mu.Unlock()
	w, err := d.Drive.Create(ctx, spec)
	return countingWriter{w, d}, err
}

type countingWriter struct {
	node.Writer
	d *countingDisk
}

func (w countingWriter) Commit(ctx context.Context) error {
	w.d.mu.Lock()
	if !time.Now().Before(w.d.syncEnds) {
		w.d.syncs, w.d.syncEnds = w.d.syncs+1, time.Now().Add(10*time.Millisecond)
	}
	end := w.d.syncEnds
	w.d.mu.Unlock()
	time.Sleep(time.Until(end))
	return w.Writer.Commit(ctx)
}

// countCosts routes the calls to drive n through a new countingDisk.
func (e *testEnv) countCosts(n int) *countingDisk {
	d := &countingDisk{Drive: e.drives[n], position: map[node.Shard]int{}, cached: map[node.Shard]bool{}}
	e.routes.Remove(d.Status().ID)
	e.routes.Add(d)
	return d
}

// putSmallObjects writes n objects of one stripe, at distinct times.
func (e *testEnv) putSmallObjects(n int) {
	for i := range n {
		e.clock.advance(10 * time.Millisecond)
		e.put(fmt.Sprint("small/", i), slices.Repeat([]byte{byte(i), byte(i >> 8)}, 4500))
	}
}

// The data is spread over all groups, and is several times larger than a batch.
func TestDriveRebuildBoundsSeeksSyncsAndBytes(t *testing.T) {
	for name, prefetch := range map[string]bool{"with prefetching": true, "without prefetching": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestEnv(t, 6)
				var disks []*countingDisk
				for n := range 5 {
					disks = append(disks, w.countCosts(n))
				}
				w.putSmallObjects(400)
				w.loseDrive(w.drives[5])
				w.addDrive()
				target := w.countCosts(6)
				if w.repair.cfg.batchLen = 64; !prefetch {
					w.repair.cfg.Drives = withoutPrefetch{w.routes}
				}
				w.repairUntilIdle()
				seeks, read, shards, written := 0, int64(0), 0, int64(0)
				for _, d := range disks {
					seeks, read = seeks+d.seeks, read+d.bytesRead
				}
				for _, ref := range w.refs() {
					shards, written = shards+1, written+ref.Layout.ShardLen()
				}
				if st := w.repair.Stats(); st.Rebuilt != int64(shards) || st.RebuiltBytes != written {
					t.Errorf("stats = %+v, want %d shards and %d bytes rebuilt", st, shards, written)
				}
				if read > 5*written {
					t.Errorf("read %d bytes to rebuild %d, want at most k+1 per byte", read, written)
				}
				if prefetch && seeks > shards/2 || target.syncs > shards/16 {
					t.Errorf("%d seeks and %d syncs for %d shards", seeks, target.syncs, shards)
				}
				w.checkShardsMatchRecords()
				w.readWithout(0, 1)
			})
		})
	}
}

// withoutPrefetch makes all drives reject Prefetch, as those of release 0.3.0 do.
type withoutPrefetch struct{ Drives }

func (w withoutPrefetch) Drive(name id.Drive) (node.Drive, bool) {
	d, ok := w.Drives.Drive(name)
	return prefetchlessDrive{d}, ok
}

type prefetchlessDrive struct{ node.Drive }

func (prefetchlessDrive) Prefetch(context.Context, []node.Shard) error {
	return errors.ErrUnsupported
}
