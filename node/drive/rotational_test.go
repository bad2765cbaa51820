package drive

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
)

const hardDiskBlock = 512 << 10

// callLog records the file system calls of a drive.
type callLog struct {
	mu    sync.Mutex
	calls []vfs.Call
}

// matching returns the recorded calls of one kind whose path contains the given directory, and their
// total length.
func (l *callLog) matching(op vfs.Op, dir string) (calls []vfs.Call, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.calls {
		if c.Op == op && strings.Contains(c.Path, "/"+dir+"/") {
			calls, bytes = append(calls, c), bytes+c.Len
		}
	}
	return calls, bytes
}

// openHardDisk opens a rotational drive that records its calls. inject may be nil.
func openHardDisk(t *testing.T, path string, inject func(vfs.Call) vfs.Fault) (*Drive, *callLog) {
	calls := new(callLog)
	cfg := testConfig(path)
	cfg.Rotational = true
	cfg.FS = vfs.NewFaulty(vfs.OS{}, func(c vfs.Call) vfs.Fault {
		calls.mu.Lock()
		defer calls.mu.Unlock()
		calls.calls = append(calls.calls, c)
		if inject == nil {
			return vfs.Fault{}
		}
		return inject(c)
	})
	d := open(t, cfg)
	t.Cleanup(func() { _ = waitClosed(d) }) // some tests take the drive offline
	return d, calls
}

func TestHardDiskReadsOnlyAnnouncedBlocksInLongRuns(t *testing.T) {
	for _, c := range []struct {
		name       string
		length     uint64
		first, end int
		dir        string
		requests   int
	}{
		{"small shard", 32 << 10, 0, 1, shardsName, 1},
		{"one block", hardDiskBlock, 0, 1, shardsName, 1},
		{"whole file", 8 * hardDiskBlock, 0, 8, blobsName, 1},
		{"two runs", 15*hardDiskBlock + 100, 0, 16, blobsName, 2},
		{"range", 8 * hardDiskBlock, 3, 5, blobsName, 1},
		{"end beyond the shard", 8 * hardDiskBlock, 6, math.MaxInt32, blobsName, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			d, calls := openHardDisk(t, vfstest.MemoryDir(t), nil)
			s := testSpec(1, hardDiskBlock, c.length)
			put(t, d, s, content(s, 0))
			ctx, wanted := node.WithReadEnd(t.Context(), c.end), 0
			before, _ := calls.matching(vfs.OpRead, c.dir)
			for n := c.first; n < min(c.end, s.Blocks()); n++ {
				if _, err := d.ReadBlock(ctx, s, n, 0, make([]byte, s.BlockSize(n))); err != nil {
					t.Fatal(err)
				}
				wanted += s.BlockSize(n)
			}
			requests, loaded := calls.matching(vfs.OpReadAhead, c.dir)
			if len(requests) != c.requests || loaded > wanted*101/100 {
				t.Errorf("%d requests loaded %d bytes, want %d requests for %d bytes", len(requests), loaded, c.requests, wanted)
			}
			reads, _ := calls.matching(vfs.OpRead, c.dir)
			wantLoadedInAdvance(t, reads[len(before):], requests)
		})
	}
}

// wantLoadedInAdvance checks that the requests cover both ends of each read. Any other read would
// trigger the kernel's read-ahead.
func wantLoadedInAdvance(t *testing.T, reads, requests []vfs.Call) {
	t.Helper()
	for _, r := range reads {
		for _, off := range []int64{r.Off, r.Off + int64(r.Len) - 1} {
			if !slices.ContainsFunc(requests, func(a vfs.Call) bool { return a.Path == r.Path && a.Off <= off && off < a.Off+int64(a.Len) }) {
				t.Errorf("read of %d bytes at %d was not loaded in advance", r.Len, r.Off)
			}
		}
	}
}

func TestBackgroundScansLoadAheadOnlyOnIdleDisk(t *testing.T) {
	for _, busy := range []bool{false, true} {
		for _, job := range []string{"scrub", "prefetch"} {
			t.Run(fmt.Sprintf("%s/busy=%t", job, busy), func(t *testing.T) {
				d, calls := openHardDisk(t, vfstest.MemoryDir(t), nil)
				var shards []node.Shard
				for i := range 16 {
					s := testSpec(i, hardDiskBlock, 300<<10)
					if i == 0 {
						s.Length = 8 * hardDiskBlock
					}
					put(t, d, s, content(s, 0))
					shards = append(shards, s.Shard)
				}
				if d.background.busyUntil.Store(0); busy {
					d.background.busyUntil.Store(math.MaxInt64)
				}
				calls.mu.Lock()
				calls.calls = nil
				calls.mu.Unlock()
				if job == "scrub" {
					completePass(t, d, 0)
				} else if err := d.Prefetch(node.Background(t.Context()), shards); err != nil {
					t.Fatal(err)
				}
				for _, dir := range []string{shardsName, blobsName} {
					reads, _ := calls.matching(vfs.OpRead, dir)
					requests, _ := calls.matching(vfs.OpReadAhead, dir)
					wantLoadedInAdvance(t, reads, requests)
					if len(requests) == 0 {
						t.Fatalf("%s: nothing was loaded", dir)
					}
					largest := slices.MaxFunc(requests, func(a, b vfs.Call) int { return a.Len - b.Len }).Len
					if (busy || dir == blobsName) && (largest <= maxPrefetchRun) != busy {
						t.Errorf("%s: the largest request has %d bytes", dir, largest)
					}
				}
			})
		}
	}
}

func TestHardDiskWritesSmallShardsOnce(t *testing.T) {
	for _, canAllocate := range []bool{true, false} {
		t.Run(fmt.Sprint("fallocate=", canAllocate), func(t *testing.T) {
			dir := vfstest.MemoryDir(t)
			d, calls := openHardDisk(t, dir, func(c vfs.Call) vfs.Fault {
				if c.Op == vfs.OpAllocate && !canAllocate {
					return vfs.Fault{Err: syscall.EOPNOTSUPP}
				}
				return vfs.Fault{}
			})
			const shards, length = 80, 32 << 10 // fills more than two segments
			for n := range shards {
				s := testSpec(n, hardDiskBlock, length)
				put(t, d, s, content(s, 0))
			}
			_, written := calls.matching(vfs.OpWrite, shardsName)
			if zeroFilled := written > shards*length*9/8; zeroFilled == canAllocate {
				t.Errorf("wrote %d bytes for %d bytes of shards", written, shards*length)
			}
			closeDrive(t, d)
			d = open(t, testConfig(dir))
			defer closeDrive(t, d)
			for n := range shards + 1 {
				s := testSpec(n, hardDiskBlock, length)
				if n == shards {
					put(t, d, s, content(s, 0))
				}
				wantShard(t, d, s, content(s, 0))
			}
		})
	}
}

func TestHardDiskWritesLargeShardInRuns(t *testing.T) {
	d, calls := openHardDisk(t, vfstest.MemoryDir(t), nil)
	s := testSpec(1, hardDiskBlock, 20<<20)
	data := content(s, 0)
	put(t, d, s, data)
	runs, reserved := calls.matching(vfs.OpAllocate, blobsName)
	syncs, _ := calls.matching(vfs.OpSync, blobsName)
	_, written := calls.matching(vfs.OpWrite, blobsName)
	if len(runs) != 3 || len(syncs) != 3 || reserved != written {
		t.Errorf("reserved %d bytes in %d runs and wrote %d bytes with %d syncs, want 3 runs and 3 syncs", reserved, len(runs), written, len(syncs))
	}
	wantShard(t, d, s, data)
}

// The kernel reports a lost write to one sync only, so the sync in Commit would succeed.
func TestFailedBackgroundSyncFailsShard(t *testing.T) {
	for _, length := range []uint64{9 << 20, 17 << 20} {
		var failed atomic.Bool
		d, _ := openHardDisk(t, vfstest.MemoryDir(t), func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpSync && strings.Contains(c.Path, "/"+blobsName+"/") && !failed.Swap(true) {
				return vfs.Fault{Err: errors.New("lost write")}
			}
			return vfs.Fault{}
		})
		s := testSpec(1, hardDiskBlock, length)
		if err := tryPut(d, s, make([]byte, length)); !kind.Is(err, kind.Unavailable) || d.Failed() == nil {
			t.Errorf("%d bytes: put returned %v, and the drive's failure is %v", length, err, d.Failed())
		}
	}
}

func TestUncommittedBlobIsSyncedBeforeItIsRecovered(t *testing.T) {
	d, calls := openHardDisk(t, vfstest.MemoryDir(t), nil)
	s := testSpec(1, 100, 100)
	w, err := d.blobs.Create(s)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Abort()
	block := content(s, 0)
	if err := w.WriteBlock(block, node.Checksum(block)); err != nil {
		t.Fatal(err)
	}
	if err := d.adoptOrRemoveBlob(t.Context(), w.Number(), new(sweepCounts)); err != nil {
		t.Fatal(err)
	}
	wantShard(t, d, s, block)
	if syncs, _ := calls.matching(vfs.OpSync, blobsName); len(syncs) != 1 {
		t.Errorf("the file was synced %d times, want 1", len(syncs))
	}
}
