package drive

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/internal/vfs"
	"holdfast/node"
)

// sectorFixture is a drive on a faulty disk, with several log segments and blob files.
type sectorFixture struct {
	*Drive
	t      *testing.T
	config Config
	faults *vfs.Faulty
	specs  []node.Spec // every fourth shard is in a blob file
}

func newSectorFixture(t *testing.T) *sectorFixture {
	t.Helper()
	f := &sectorFixture{t: t, config: testConfig(vfstest.MemoryDir(t)), faults: vfs.NewFaulty(vfs.OS{}, nil)}
	f.config.FS, f.config.SegmentBytes, f.config.BlobBytes = f.faults, 64<<10, 20_000
	f.start()
	t.Cleanup(func() { f.Close() })
	for i := range 24 {
		s := testSpec(i, 4096, uint64(10_000+i%4/3*10_000))
		put(t, f.Drive, s, content(s, 1))
		f.specs = append(f.specs, s)
	}
	return f
}

func (f *sectorFixture) start() {
	f.Drive = open(f.t, f.config)
	f.gc.stop()
}

func (f *sectorFixture) closeAndDropIndex() {
	closeDrive(f.t, f.Drive)
	os.RemoveAll(f.path(badgerName))
}

// spoil makes a page in the middle of a shard unreadable.
func (f *sectorFixture) spoil(s node.Spec) {
	path, from, _ := shardLocation(f.t, f.Drive, s)
	f.faults.SetFaults(vfstest.BadSector(path, from+5000))
}

// failReads fails all reads of the files whose paths contain one of the given strings.
func (f *sectorFixture) failReads(parts ...string) {
	f.faults.SetFaults(func(c vfs.Call) vfs.Fault {
		if c.Op == vfs.OpRead && slices.ContainsFunc(parts, func(p string) bool { return strings.Contains(c.Path, p) }) {
			return vfs.Fault{Err: syscall.EIO}
		}
		return vfs.Fault{}
	})
}

// thinOut deletes most shards, so that every sealed segment is eligible for garbage collection.
func (f *sectorFixture) thinOut() {
	var kept []node.Spec
	for i, s := range f.specs {
		if i%4 == 1 || i%8 == 3 {
			kept = append(kept, s)
		} else if err := f.Delete(f.t.Context(), []node.Shard{s.Shard}); err != nil {
			f.t.Fatal(err)
		}
	}
	f.specs = kept
}

// endFault repairs the disk, and waits until the unread ranges have been restored.
func (f *sectorFixture) endFault() {
	f.faults.SetFaults(nil)
	f.gc.start()
	defer f.gc.stop()
	for end := time.Now().Add(time.Minute); len(f.unread.all()) > 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			f.t.Fatalf("ranges are still unread: %v", f.unread.all())
		}
	}
}

func TestBadSectorCostsOneShard(t *testing.T) {
	t.Parallel()
	f := newSectorFixture(t)
	for _, i := range []int{1, 3} {
		s := f.specs[i]
		f.spoil(s)
		if _, err := tryRead(f.Drive, s); !kind.Is(err, kind.Corrupt) {
			t.Fatalf("read of shard %d: %v", i, err)
		}
		pass, _ := completePass(t, f.Drive, 0)
		wantVerified(t, f.Drive, pass, slices.Delete(slices.Clone(f.specs), i, i+1))
		if err := f.Verify(t.Context(), s.Shard, nil); !kind.Is(err, kind.Corrupt) || digestOf(t, f.Drive, pass, s).State != node.DigestMissing {
			t.Errorf("the scrub missed shard %d: %v", i, err)
		}
		put(t, f.Drive, s, content(s, 1))
		wantShards(t, f.Drive, f.specs)
	}
	closeDrive(t, f.Drive)
	if f.start(); f.Status().ReadErrors != 2 {
		t.Errorf("%d read errors after a restart, want 2", f.Status().ReadErrors)
	}
}

func TestGCKeepsOnlySegmentWithUnreadableShard(t *testing.T) {
	t.Parallel()
	f := newSectorFixture(t)
	f.thinOut()
	f.spoil(f.specs[0])
	collectAll(t, f.Drive)
	for _, s := range f.specs[1:] {
		if at := indexEntry(t, f.Drive, s).Location; at.Segment <= 2 {
			t.Errorf("the shard at %s was not moved", at)
		}
	}
	f.faults.SetFaults(nil)
	wantShards(t, f.Drive, f.specs)
	f.spoil(f.specs[0])
	put(t, f.Drive, f.specs[0], content(f.specs[0], 1))
	if collectAll(t, f.Drive); f.shard.Segments()[0].ID == 1 {
		t.Error("the segment was kept after its shard had been rebuilt")
	}
}

func TestShardsSkippedByReplayReturnAfterFault(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*sectorFixture){
		"one sector":    func(f *sectorFixture) { f.spoil(f.specs[0]) },
		"whole log":     func(f *sectorFixture) { f.failReads("/shards/") },
		"log and blobs": func(f *sectorFixture) { f.failReads("/shards/", "/blobs/") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newSectorFixture(t)
			f.thinOut()
			fault(f)
			f.closeAndDropIndex()
			if f.start(); !f.HasLostShards() {
				t.Error("no scrub was requested")
			}
			added := testSpec(100, 4096, 20_000)
			put(t, f.Drive, added, content(added, 1))
			f.specs = append(f.specs, added)
			f.ClearLostShards()
			collectAll(t, f.Drive)
			closeDrive(t, f.Drive)
			f.start()
			collectAll(t, f.Drive)
			f.endFault()
			wantShards(t, f.Drive, f.specs)
			f.closeAndDropIndex()
			f.start()
			wantShards(t, f.Drive, f.specs)
		})
	}
}

// After a crash, the index may reference a segment or blob file that a skipped record has replaced.
func TestUnreadableReplacementsSurviveCrash(t *testing.T) {
	t.Parallel()
	f := newSectorFixture(t)
	f.thinOut()
	closeDrive(t, f.Drive)
	oldIndex := filepath.Join(t.TempDir(), "index")
	os.CopyFS(oldIndex, os.DirFS(f.path(badgerName)))
	f.start()
	collectAll(t, f.Drive)
	put(t, f.Drive, f.specs[1], content(f.specs[1], 1))
	f.closeAndDropIndex()
	os.CopyFS(f.path(badgerName), os.DirFS(oldIndex))
	os.Remove(f.path(cleanName))
	f.failReads("/shards/")
	f.start()
	f.endFault()
	wantShards(t, f.Drive, f.specs)
}

func TestReplayKeepsBlobWhoseNumberWasReused(t *testing.T) {
	t.Parallel()
	f := newSectorFixture(t)
	last, added := f.specs[len(f.specs)-1], testSpec(100, 4096, 20_000)
	number := indexEntry(t, f.Drive, last).Blob
	f.Delete(t.Context(), []node.Shard{last.Shard})
	f.closeAndDropIndex()
	f.failReads("/shards/")
	f.start()
	if put(t, f.Drive, added, content(added, 1)); indexEntry(t, f.Drive, added).Blob != number {
		t.Fatal("the number was not reused")
	}
	f.closeAndDropIndex()
	f.faults.SetFaults(nil)
	f.start()
	wantShard(t, f.Drive, added, content(added, 1))
}

func TestOutageDuringReplayFailsOpen(t *testing.T) {
	t.Parallel()
	f := newSectorFixture(t)
	f.closeAndDropIndex()
	f.failReads("/shards/", vfs.ProbeName)
	if _, err := Open(t.Context(), f.config); !IsDeviceError(err) {
		t.Fatalf("Open returned %v", err)
	}
	f.faults.SetFaults(nil)
	f.start()
	wantShards(t, f.Drive, f.specs)
}

func TestReplayReportsProgressAndCanBeCanceled(t *testing.T) {
	t.Parallel()
	f := newSectorFixture(t)
	f.closeAndDropIndex()
	ctx, cancel := context.WithCancel(t.Context())
	var done, total int64
	f.config.OnProgress = func(n, of int64) {
		if done, total = n, of; n > 0 {
			cancel()
		}
	}
	if _, err := Open(ctx, f.config); !kind.Is(err, kind.Canceled) || done >= total {
		t.Fatalf("Open returned %v after %d of %d bytes", err, done, total)
	}
	if f.start(); done != total {
		t.Errorf("the replay ended after %d of %d bytes", done, total)
	}
	wantShards(t, f.Drive, f.specs)
}

func TestScrubFindsDeletedFiles(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"blobs/*/*[1-6]", "shards/*"} {
		f := newSectorFixture(t)
		put(t, f.Drive, f.specs[0], content(f.specs[0], 1)) // starts a segment that has room for more
		wantShards(t, f.Drive, f.specs)                     // caches the handles
		paths, _ := filepath.Glob(f.path(pattern))
		for _, path := range paths {
			os.Remove(path)
		}
		pass, _ := completePass(t, f.Drive, 0)
		for _, s := range f.specs {
			if digestOf(t, f.Drive, pass, s).State == node.DigestMissing && kind.Is(f.Verify(t.Context(), s.Shard, nil), kind.Corrupt) {
				put(t, f.Drive, s, content(s, 1))
			}
		}
		collectAll(t, f.Drive)
		closeDrive(t, f.Drive)
		f.start()
		wantShards(t, f.Drive, f.specs)
	}
}

// The spare files are deleted too, and must not receive the rebuilt shards.
func TestShardIsNotWrittenToDeletedSpareFile(t *testing.T) {
	t.Parallel()
	f := newSectorFixture(t)
	os.RemoveAll(f.path("blobs/00"))
	s := f.specs[3]
	put(t, f.Drive, s, content(s, 1))
	wantShard(t, f.Drive, s, content(s, 1))
}

// The test is not parallel, because it closes the cached files of all drives.
func TestFileShortageReleasesCachedHandles(t *testing.T) {
	f := newSectorFixture(t)
	wantShards(t, f.Drive, f.specs)
	shortage := error(syscall.EMFILE)
	vfs.RetryOpen(func() (err error) { err, shortage = shortage, nil; return err })
	for _, s := range []node.Spec{f.specs[0], f.specs[3]} {
		f.faults.SetFaults(nil)
		if wantShard(t, f.Drive, s, content(s, 1)); f.faults.Count(vfs.OpOpen) == 0 {
			t.Errorf("the file of the shard with %d bytes was still open", s.Length)
		}
	}
}
