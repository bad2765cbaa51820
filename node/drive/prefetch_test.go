package drive

import (
	"cmp"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"holdfast/internal/vfs"
	"holdfast/node"
)

type recordedRead struct {
	path string
	off  int64
}

// readRecorder records the vectored reads from all files.
type readRecorder struct {
	vfs.FS
	mu    sync.Mutex
	reads []recordedRead
	bytes int64
}

func (r *readRecorder) OpenFile(path string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := r.FS.OpenFile(path, flag, perm)
	if err != nil {
		return nil, err
	}
	return recordedFile{f, r, path}, nil
}

type recordedFile struct {
	vfs.File
	r    *readRecorder
	path string
}

func (f recordedFile) ReadVec(bufs [][]byte, off int64) (int64, error) {
	n, err := f.File.ReadVec(bufs, off)
	f.r.mu.Lock()
	defer f.r.mu.Unlock()
	f.r.reads, f.r.bytes = append(f.r.reads, recordedRead{f.path, off}), f.r.bytes+n
	return n, err
}

func TestPrefetchReadsRequestedShardsInDiskOrder(t *testing.T) {
	cfg, recorder := testConfig(t.TempDir()), &readRecorder{FS: vfs.OS{}}
	cfg.FS, cfg.BlobBytes = recorder, 100_000
	d := open(t, cfg)
	defer closeDrive(t, d)
	shards, want := []node.Shard{testSpec(99, 1, 1).Shard}, int64(0) // the first shard does not exist
	for i, n := range rand.Perm(40) {
		s := testSpec(n, 1<<20, 20_000)
		if i >= 36 {
			s.Length = 200_000
		}
		if put(t, d, s, content(s, 0)); i < 10 || i >= 20 { // leave a gap in the log
			shards, want = append(shards, s.Shard), want+int64(s.Length)
		}
	}
	slices.Reverse(shards)
	if err := d.Prefetch(t.Context(), shards); err != nil {
		t.Fatal(err)
	}
	recorder.mu.Lock()
	defer recorder.mu.Unlock()
	if recorder.bytes < want || recorder.bytes > want+want/20 {
		t.Errorf("read %d bytes for shards of %d bytes", recorder.bytes, want)
	}
	byPosition := func(a, b recordedRead) int { return cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.off, b.off)) }
	// The log needs one read on each side of the gap.
	if r := recorder.reads; len(r) < 6 || len(r) > 10 || !slices.IsSortedFunc(r[:2], byPosition) || !slices.IsSortedFunc(r[2:], byPosition) {
		t.Errorf("reads = %v", r)
	}
}
