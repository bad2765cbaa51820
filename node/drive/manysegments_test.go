package drive

import (
	"flag"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
)

var manySegments = flag.Int("segments", 10_000, "number of segments on the larger drive of TestRoutineWorkIsIndependentOfSegmentCount")

// segmentShard returns the n-th shard of a size that fills a segment of 4 KiB on its own.
func segmentShard(n int) node.Spec { return testSpec(n, 4096, 3700) }

// workCounts holds the cost of one operation.
type workCounts struct {
	allocated, fileCalls int64
	cpu                  time.Duration
}

// countedDrive is a drive with tiny segments that counts its file system calls.
type countedDrive struct {
	*Drive
	fileCalls atomic.Int64
}

func openWithSegments(t *testing.T, n int) *countedDrive {
	t.Helper()
	c, cfg := &countedDrive{}, testConfig(vfstest.MemoryDir(t))
	cfg.SegmentBytes, cfg.deferredWorkDelay = 4096, time.Hour
	cfg.FS = vfs.NewFaulty(vfs.OS{}, func(call vfs.Call) vfs.Fault {
		if call.Op != vfs.OpSpace { // the number of these calls depends on the time
			c.fileCalls.Add(1)
		}
		return vfs.Fault{}
	})
	d := open(t, cfg)
	const writers = 8
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for i := w; i < n; i += writers {
				if err := tryPut(d, segmentShard(i), content(segmentShard(i), 1)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	closeDrive(t, d)
	c.Drive = open(t, cfg)
	c.gc.stop()
	if got := len(c.shard.Segments()); got < n {
		t.Fatalf("the log has %d segments, want %d", got, n)
	}
	return c
}

func processCPU(t *testing.T) time.Duration {
	var u syscall.Rusage
	check(t, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// measure returns the cost of the cheapest of several calls, which excludes background work.
func (c *countedDrive) measure(t *testing.T, op func(i int)) (least workCounts) {
	now := func() workCounts {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return workCounts{int64(m.TotalAlloc), c.fileCalls.Load(), processCPU(t)}
	}
	for i := range 20 {
		before := now()
		op(i)
		after := now()
		w := workCounts{after.allocated - before.allocated, after.fileCalls - before.fileCalls, after.cpu - before.cpu}
		if i == 0 {
			least = w
		}
		least = workCounts{min(least.allocated, w.allocated), min(least.fileCalls, w.fileCalls), min(least.cpu, w.cpu)}
	}
	return least
}

// routineWork returns the cost of each routine operation on a drive with n segments.
func routineWork(t *testing.T, n int) map[string]workCounts {
	t.Helper()
	d, work := openWithSegments(t, n), map[string]workCounts{}
	work["read"] = d.measure(t, func(i int) { wantShard(t, d.Drive, segmentShard(i*n/20), content(segmentShard(i*n/20), 1)) })
	work["write"] = d.measure(t, func(i int) {
		put(t, d.Drive, segmentShard(n+i), content(segmentShard(n+i), 1))
		check(t, d.index.Flush())
	})
	work["status"] = d.measure(t, func(int) { d.space.invalidate(); d.Status() })
	work["scrub step"] = d.measure(t, func(i int) {
		for range 2 { // the first step starts a pass
			d.scrub.lastBytes = 0
			_, err := d.ScrubStep(t.Context(), node.ScrubRequest{Pass: uint64(1 + i), BytesPerSecond: 1 << 40})
			check(t, err)
		}
	})
	work["checkpoint"] = d.measure(t, func(int) { check(t, d.limitReplaySize()) })
	work["deletion and collection"] = d.measure(t, func(i int) {
		check(t, d.Delete(t.Context(), []node.Shard{segmentShard(n/2 + i).Shard}))
		before := d.shard.Bytes()
		if collectAll(t, d.Drive); d.shard.Bytes() >= before {
			t.Error("no segment was collected")
		}
	})
	for i := range 500 {
		wantShard(t, d.Drive, segmentShard(i), content(segmentShard(i), 1))
	}
	if files, err := os.ReadDir("/proc/self/fd"); err == nil {
		if t.Logf("%d segments: %d open files", n, len(files)); len(files) > filesPerDrive {
			t.Errorf("more than %d files are open", filesPerDrive)
		}
	}
	closeDrive(t, d.Drive)
	segmentLog, index := d.shard, d.index
	d.shard, d.index = nil, nil
	with := liveHeap()
	runtime.KeepAlive(segmentLog)
	runtime.KeepAlive(index)
	work["heap"] = workCounts{allocated: with - liveHeap()}
	runtime.KeepAlive(d)
	return work
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The test is not parallel, because it counts the allocations of the whole process.
func TestRoutineWorkIsIndependentOfSegmentCount(t *testing.T) {
	slowtest.Integration(t)
	const maxSegmentMemory = 200
	n := *manySegments
	small, large := routineWork(t, n/10), routineWork(t, n)
	perSegment := (large["heap"].allocated - small["heap"].allocated) / int64(n-n/10)
	if t.Logf("%d bytes of memory per segment", perSegment); perSegment > maxSegmentMemory {
		t.Errorf("a segment takes more than %d bytes of memory", maxSegmentMemory)
	}
	delete(small, "heap")
	for name, a := range small {
		b := large[name]
		t.Logf("%s: %d and %d bytes allocated, %d and %d file system calls, %s and %s of CPU", name, a.allocated, b.allocated, a.fileCalls, b.fileCalls, a.cpu, b.cpu)
		if b.allocated > a.allocated*3/2+4096 || b.fileCalls > a.fileCalls*3/2+2 {
			t.Errorf("%s costs more with %d segments than with %d", name, n, n/10)
		}
	}
}
