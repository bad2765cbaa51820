package drive

import (
	"cmp"
	"context"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/vfs"
	"holdfast/node"
	"holdfast/node/sketch"
)

// putScrambledShards stores n shards, of which every fourth is in a blob file.
func putScrambledShards(t *testing.T, d *Drive, n int) (specs []node.Spec) {
	t.Helper()
	for i := range n {
		s := testSpec(i*7919%n, 4096, 3000) // the IDs are not in the order of the writes
		if i%4 == 3 {
			s.Length = uint64(d.cfg.BlobBytes)
		}
		put(t, d, s, content(s, 1))
		specs = append(specs, s)
	}
	return specs
}

// completePass runs a new pass, or the given one, to its end.
func completePass(t *testing.T, d *Drive, pass uint64) (number uint64, corrupt []node.Shard) {
	t.Helper()
	for range 10_000 {
		step, err := d.ScrubStep(node.Background(t.Context()), node.ScrubRequest{Pass: pass, BytesPerSecond: math.MaxInt64})
		if err != nil {
			t.Fatal(err)
		}
		if pass, corrupt = step.Pass, append(corrupt, step.Corrupt...); step.Complete {
			return pass, corrupt
		}
	}
	t.Fatal("the pass does not end")
	return 0, nil
}

func digestOf(t *testing.T, d *Drive, pass uint64, s node.Spec) node.ShardDigest {
	t.Helper()
	got, err := d.Digests(t.Context(), pass, []node.Shard{s.Shard})
	if err != nil {
		t.Fatal(err)
	}
	return got[0]
}

func wantVerified(t *testing.T, d *Drive, pass uint64, specs []node.Spec) {
	t.Helper()
	for _, s := range specs {
		sum := newScrubSketch(s.Shard)
		for block := range slices.Chunk(content(s, 1), int(s.BlockLen)) {
			sum.Add(block)
		}
		want := node.ShardDigest{Spec: s, State: node.DigestVerified, Digest: sum.Digest()}
		if got := digestOf(t, d, pass, s); got != want || got.Digest == (sketch.Digest{}) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	}
}

// fileRead is one read from a file.
type fileRead struct {
	path     string
	from, to int64
}

// rangeRecorder is a file system that records the reads of shard data.
type rangeRecorder struct {
	vfs.FS
	mu    sync.Mutex
	reads []fileRead
}

type rangeRecordedFile struct {
	vfs.File
	path string
	fs   *rangeRecorder
}

func (r *rangeRecorder) OpenFile(path string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := r.FS.OpenFile(path, flag, perm)
	if err != nil || !strings.Contains(path, "/"+shardsName+"/") && !strings.Contains(path, "/"+blobsName+"/") {
		return f, err
	}
	return rangeRecordedFile{f, path, r}, nil
}

func (r *rangeRecorder) drain() []fileRead {
	r.mu.Lock()
	defer r.mu.Unlock()
	reads := r.reads
	r.reads = nil
	return reads
}

func (f rangeRecordedFile) record(off, n int64) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.fs.reads = append(f.fs.reads, fileRead{f.path, off, off + n})
}

func (f rangeRecordedFile) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	f.record(off, int64(n))
	return n, err
}

func (f rangeRecordedFile) ReadVec(bufs [][]byte, off int64) (int64, error) {
	n, err := f.File.ReadVec(bufs, off)
	f.record(off, n)
	return n, err
}

func TestScrubPassReadsFilesOnceAndInOrder(t *testing.T) {
	recorder := &rangeRecorder{FS: vfs.OS{}}
	cfg := testConfig(t.TempDir())
	cfg.FS = recorder
	d := open(t, cfg)
	defer func() { closeDrive(t, d) }()
	specs := putScrambledShards(t, d, 100)
	recorder.drain()
	pass, corrupt := completePass(t, d, 0)
	reads := recorder.drain()
	if wantVerified(t, d, pass, specs); len(corrupt) > 0 || len(recorder.drain()) > 0 {
		t.Errorf("corrupt shards %v, or Digests read shard data", corrupt)
	}
	var logReads, blobReads []fileRead
	for _, r := range reads {
		if strings.Contains(r.path, "/"+blobsName+"/") {
			blobReads = append(blobReads, r)
		} else {
			logReads = append(logReads, r)
		}
	}
	for _, list := range [][]fileRead{logReads, blobReads} {
		for i := 1; i < len(list); i++ {
			if a, b := list[i-1], list[i]; cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.to, b.from)) > 0 {
				t.Fatalf("read %+v after %+v", b, a)
			}
		}
	}
	if n := len(logReads); n == 0 || n > len(d.shard.Segments()) {
		t.Errorf("%d reads of the log, want at most one for each of %d segments", n, len(d.shard.Segments()))
	}
}

func TestScrubPassDoesNotVouchForDamagedShards(t *testing.T) {
	d := open(t, testConfig(t.TempDir()))
	defer func() { closeDrive(t, d) }()
	specs := putScrambledShards(t, d, 12)
	first, _ := completePass(t, d, 0)
	for _, s := range []node.Spec{specs[1], specs[3]} { // one in the log, one in a blob file
		files, _ := filepath.Glob(d.path(shardsName) + "/*")
		blobs, _ := filepath.Glob(d.path(blobsName) + "/*/*")
		for _, path := range append(files, blobs...) {
			b, _ := os.ReadFile(path)
			if at := strings.Index(string(b), string(content(s, 1)[:64])); at >= 0 {
				f, err := os.OpenFile(path, os.O_WRONLY, 0)
				if err != nil {
					t.Fatal(err)
				}
				_, err = f.WriteAt([]byte{^b[at]}, int64(at))
				if err = cmp.Or(err, f.Close()); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if err := d.Delete(t.Context(), []node.Shard{specs[7].Shard}); err != nil {
		t.Fatal(err)
	}
	second, corrupt := completePass(t, d, 0)
	if second <= first || !slices.Equal(corrupt, []node.Shard{specs[3].Shard}) {
		t.Errorf("pass %d after %d reported %v as corrupt, want %s", second, first, corrupt, specs[3].Shard)
	}
	for i, s := range specs {
		got := digestOf(t, d, second, s)
		if damaged := i == 1 || i == 3 || i == 7; damaged != (got.State == node.DigestMissing) {
			t.Errorf("shard %d has state %d", i, got.State)
		}
	}
	if old, err := d.index.Digest(specs[3].Shard); err != nil || old.Pass != 0 {
		t.Errorf("the digest of the first pass remains: %+v, %v", old, err)
	}
}

func TestScrubPassResumesAndIsShared(t *testing.T) {
	cfg := testConfig(t.TempDir())
	d := open(t, cfg)
	defer func() { closeDrive(t, d) }()
	specs := putScrambledShards(t, d, 20)
	step := func(req node.ScrubRequest) node.ScrubStep {
		t.Helper()
		s, err := d.ScrubStep(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	req := node.ScrubRequest{Pass: step(node.ScrubRequest{}).Pass, BytesPerSecond: 1}
	if first, second := step(req), step(req); first.Fraction == 0 || second.Wait < time.Minute || second.Fraction != first.Fraction {
		t.Errorf("steps at 1 byte per second: %+v, then %+v", first, second)
	}
	replaced := specs[0]
	put(t, d, replaced, content(replaced, 2))
	closeDrive(t, d)
	d = reopen(t, cfg)
	if s := step(node.ScrubRequest{MaxAge: time.Hour, BytesPerSecond: 1}); s.Pass != req.Pass || s.Fraction != 0.1 {
		t.Errorf("after a restart: %+v, want the second shard of pass %d", s, req.Pass)
	}
	if s := step(node.ScrubRequest{Finish: true, BytesPerSecond: 1}); s.Pass != req.Pass {
		t.Errorf("an old unfinished pass was restarted: %+v", s)
	}
	completePass(t, d, req.Pass)
	wantVerified(t, d, req.Pass, specs[1:])
	if got := digestOf(t, d, req.Pass, replaced); got.State != node.DigestTooNew {
		t.Errorf("a shard that was replaced after its verification has state %d", got.State)
	}
	if s := step(node.ScrubRequest{MaxAge: time.Hour}); !s.Complete {
		t.Errorf("a recent pass was not reused: %+v", s)
	}
	if got := digestOf(t, d, req.Pass+1, specs[1]); got.State != node.DigestMissing {
		t.Errorf("an old digest counts for a later pass: %+v", got)
	}
}

func TestBackgroundWorkYieldsOnlyWhileClientsAreActive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callTime, workers, calls = 10 * time.Millisecond, 4, 5
		g := newBackgroundGate()
		work := func() time.Duration {
			start := time.Now()
			var wg sync.WaitGroup
			for range workers {
				wg.Go(func() {
					for range calls {
						turn := g.begin(node.Background(t.Context()))
						time.Sleep(callTime)
						turn.end()
					}
				})
			}
			wg.Wait()
			return time.Since(start)
		}
		if got := work(); got != calls*callTime {
			t.Errorf("without clients: took %s", got)
		}
		g.begin(context.Background()).end()
		if got, want := work(), (workers*calls*(1+pauseFactor)-pauseFactor)*callTime; got != want {
			t.Errorf("with clients: took %s, want %s", got, want)
		}
		g.begin(context.Background()).end()
		g.begin(node.Background(t.Context())) // never ends, as on a hung disk
		start := time.Now()
		g.begin(context.Background()).end()
		g.begin(node.Background(t.Context())).end()
		if got := time.Since(start); got != maxBackgroundWait {
			t.Errorf("behind a hung call: waited %s, want %s", got, maxBackgroundWait)
		}
	})
}
