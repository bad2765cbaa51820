package drive

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/node"
	"holdfast/node/drive/index"
	"holdfast/node/drive/log"
)

// copyFixture is a running drive with small and large shards, and the target of its backups.
type copyFixture struct {
	t              *testing.T
	d              *Drive
	source, target Config
}

const copiedShards = 60

func copySpec(n int) node.Spec {
	if n%10 < 2 {
		return testSpec(n, 1<<16, 40_000) // a blob
	}
	return testSpec(n, 1<<16, 10_000)
}

func newCopyFixture(t *testing.T) *copyFixture {
	f := &copyFixture{t: t, source: testConfig(t.TempDir())}
	if identifyFile(f.source.Path).Born == 0 {
		t.Skip("without birth times, a copy is recognized only after several seconds")
	}
	f.source.SmallLimits, f.source.SegmentBytes, f.source.BlobBytes, f.source.CheckDispensable = true, 0, 30_000, nil
	f.target = f.source
	f.target.Path = t.TempDir()
	f.start()
	t.Cleanup(func() { f.d.Close() })
	for n := range copiedShards {
		put(t, f.d, copySpec(n), content(copySpec(n), 0))
	}
	return f
}

func (f *copyFixture) start() {
	f.d = open(f.t, f.source)
	l, err := f.d.OpenRaftLog(func(log.Pos, uint8, []byte) error { return nil })
	check(f.t, err)
	for range 3 {
		done := make(chan error, 1)
		l.Append(1, [][]byte{make([]byte, 100_000)}, func(_ log.Pos, err error) { done <- err })
		check(f.t, <-done)
	}
	f.d.SetRaftSummary([]byte("summary"))
}

func (f *copyFixture) flush() {
	check(f.t, f.d.index.Flush())
	check(f.t, f.d.flushDatabase(f.t.Context()))
}

// deleteMost deletes all but every fourth shard in a new segment, and collects the garbage.
func (f *copyFixture) deleteMost() {
	for n := range copiedShards {
		if put(f.t, f.d, copySpec(100+n), content(copySpec(100+n), 0)); n%4 != 0 {
			check(f.t, f.d.Delete(f.t.Context(), []node.Shard{copySpec(n).Shard}))
		}
	}
	f.d.gc.stop()
	f.flush()
	for again := true; again; {
		var err error
		again, err = f.d.collectOnce(f.t.Context())
		check(f.t, err)
	}
}

// copyFiles copies the origin file, and the files whose paths contain part. It deletes no other files.
func copyFiles(t *testing.T, from, to Config, part string) {
	copyDrive(t, from.Path, to.Path, func(path string) bool { return strings.Contains(path, part) })
	original, next := filepath.Join(from.Path, OriginName), filepath.Join(to.Path, "next")
	check(t, os.Link(original, filepath.Join(t.TempDir(), OriginName)))                // prevents the reuse of its inode
	for ok := false; !ok; ok = identifyFile(next).Born > identifyFile(original).Born { // the file system's clock is coarse
		os.Remove(next)
		check(t, copySparse(original, next))
	}
	check(t, os.Rename(next, filepath.Join(to.Path, OriginName)))
}

func (f *copyFixture) backUp(part string) { copyFiles(f.t, f.source, f.target, part) }

// restore opens a drive and checks every step-th shard.
func (f *copyFixture) restore(cfg Config, step int, wantLive bool) *Drive {
	f.t.Helper()
	d := open(f.t, cfg)
	f.t.Cleanup(func() { d.Close() })
	check(f.t, d.replayRaftLog(func(log.Pos, uint8, []byte) error { return nil }))
	for n := 0; n < copiedShards; n += step {
		wantShard(f.t, d, copySpec(n), content(copySpec(n), 0))
	}
	if _, live := d.LiveCopy(); live != wantLive || d.HasLostShards() != wantLive {
		f.t.Errorf("live copy: %t, needs a scrub: %t; want %t", live, d.HasLostShards(), wantLive)
	}
	return d
}

func TestStoppedCopyIgnoresLeftoverFiles(t *testing.T) {
	f := newCopyFixture(t)
	closeDrive(t, f.d)
	f.backUp("")
	f.start()
	f.deleteMost()
	check(t, f.d.raft.RemoveBefore(f.d.raft.End().Segment))
	closeDrive(t, f.d)
	f.backUp("")
	f.target.deferredWorkDelay = time.Hour
	d := f.restore(f.target, 4, false)
	for n := 1; n < copiedShards; n += 2 {
		wantNoShard(t, d, copySpec(n))
	}
	if !d.deferred.sweepPending.Load() {
		t.Error("the leftover blobs would never be found")
	}
}

func TestCopyRestoredOverNewerDriveKeepsItsShards(t *testing.T) {
	for _, held := range []bool{false, true} {
		f := newCopyFixture(t)
		if held {
			check(t, f.d.MarkHeld(time.Now()))
		} else {
			closeDrive(t, f.d)
		}
		f.backUp("")
		closeDrive(t, f.d)
		f.start()
		f.deleteMost()
		closeDrive(t, f.d)
		copyFiles(t, f.target, f.source, "")
		f.restore(f.source, 1, held)
	}
}

func TestLiveCopyFindsShardsThatMovedAfterTheyWereCopied(t *testing.T) {
	f := newCopyFixture(t)
	f.backUp("")
	f.deleteMost()
	closeDrive(t, f.d)
	f.start()
	f.backUp("/badger/")
	closeDrive(t, f.restore(f.target, 1, true))
	d := f.restore(f.target, 1, true)
	check(t, d.MarkInService())
	closeDrive(t, d)
	check(t, os.Remove(filepath.Join(f.target.Path, badgerName, "MANIFEST")))
	if _, err := Open(t.Context(), f.target); !errors.Is(err, ErrIndispensable) {
		t.Errorf("damage after the restore gave %v", err)
	}
}

func TestLiveCopyUsesEarlierManifest(t *testing.T) {
	f := newCopyFixture(t)
	f.flush()
	f.backUp("")
	f.deleteMost()
	f.backUp("/MANIFEST")
	f.restore(f.target, 1, true)
	if aside, _ := filepath.Glob(filepath.Join(f.target.Path, "*.damaged*", "MANIFEST")); len(aside) > 0 {
		t.Errorf("set aside: %v", aside)
	}
}

func TestLiveCopyKeepsUnlistedTablesAndRaftSegments(t *testing.T) {
	f := newCopyFixture(t)
	f.flush()
	f.backUp("")
	check(t, os.WriteFile(filepath.Join(f.target.Path, badgerName, "999999.sst"), nil, 0o600))
	f.restore(f.target, 1, true)
	for _, pattern := range []string{"badger.damaged/999999.sst", "raft.damaged/*.log"} {
		if kept, _ := filepath.Glob(filepath.Join(f.target.Path, pattern)); len(kept) == 0 {
			t.Errorf("no file matches %s", pattern)
		}
	}
}

func TestCopyWithoutLogFilesIsRejectedUnchanged(t *testing.T) {
	f := newCopyFixture(t)
	check(t, f.d.MarkInService())
	f.backUp("")
	logs, _ := filepath.Glob(filepath.Join(f.target.Path, "*", "*.log"))
	for _, path := range logs {
		check(t, os.Remove(path))
	}
	if _, err := Open(t.Context(), f.target); err == nil || !strings.Contains(err.Error(), `"*.log"`) {
		t.Fatalf("got %v", err)
	}
	f.backUp(".log")
	f.restore(f.target, 1, true)
}

func TestCrashedOriginalIsNoCopy(t *testing.T) {
	f := newCopyFixture(t)
	check(t, f.d.MarkHeld(time.Now()))
	f.d.Fail(errors.New("crash"))
	f.d.Close()
	f.d = reopen(t, f.source)
	if _, live := f.d.LiveCopy(); live || f.d.WasRepaired() {
		t.Errorf("origin after a crash: %+v", f.d.origin.Load())
	}
	const later = int64(time.Hour)
	for name, c := range map[string]struct {
		now    fileIdentity
		isCopy bool
	}{
		"renumbered, and chown":    {fileIdentity{2, 1, later}, false},
		"emulated birth time":      {fileIdentity{1, 2, 2}, false},
		"no birth time, chown":     {fileIdentity{1, 0, later}, false},
		"no birth time, remount":   {fileIdentity{2, 0, 2}, false},
		"no birth time, copy":      {fileIdentity{2, 0, later}, true},
		"copy with a reused inode": {fileIdentity{1, later, later}, true},
	} {
		if c.now.isCopyOf(fileIdentity{1, 1, 1}) != c.isCopy {
			t.Errorf("%s: want %t", name, c.isCopy)
		}
	}
}

func TestReplacedOriginFileDoesNotMakeCopy(t *testing.T) {
	d := open(t, testConfig(t.TempDir()))
	defer closeDrive(t, d)
	content, err := os.ReadFile(d.path(OriginName))
	check(t, err)
	time.Sleep(20 * time.Millisecond) // birth times are coarse
	check(t, d.writeFile(OriginName, content))
	if _, isCopy, err := d.loadOrigin(); isCopy || err != nil {
		t.Errorf("loadOrigin = %t, %v; want an original", isCopy, err)
	}
}

// countRaftRecords returns the number of records in the Raft log, which must not be open.
func countRaftRecords(t *testing.T, d *Drive) (n int) {
	check(t, d.replayRaftLog(func(log.Pos, uint8, []byte) error { n++; return nil }))
	return n
}

func TestCopyOfDriveThatFailedInHoldKeepsMetadata(t *testing.T) {
	f := newCopyFixture(t)
	check(t, f.d.MarkHeld(time.Now()))
	f.d.Fail(errors.New("crash"))
	f.d.Close()
	f.backUp("")
	d := f.restore(f.target, 1, true)
	if n := countRaftRecords(t, d); n != 3 {
		t.Errorf("%d of 3 Raft records are left; set aside: %v", n, d.Quarantined())
	}
}

func TestHeldCopyDiscardsMetadataOfAnotherTime(t *testing.T) {
	for _, leftover := range []string{"older", "newer"} {
		f := newCopyFixture(t)
		if leftover == "older" {
			f.backUp("")
			closeDrive(t, f.d)
			f.start()
		}
		check(t, f.d.MarkHeld(time.Now()))
		f.backUp("/shards/")
		f.backUp("/blobs/")
		restored := f.target
		if leftover == "newer" {
			closeDrive(t, f.d)
			copyFiles(t, f.target, f.source, "")
			restored = f.source
		}
		if n := countRaftRecords(t, f.restore(restored, 1, true)); n > 0 {
			t.Errorf("%d records of the %s Raft log are left", n, leftover)
		}
	}
}

func TestLiveCopyRestoredOverNewerDriveKeepsItsShards(t *testing.T) {
	f := newCopyFixture(t)
	f.backUp("")
	for n := range copiedShards { // the deletions must be in a later segment
		put(t, f.d, copySpec(200+n), content(copySpec(200+n), 0))
	}
	e, _, err := f.d.index.Get(copySpec(3).Shard)
	check(t, err)
	f.deleteMost()
	// Garbage collection writes such a deletion if it has copied a shard that was deleted meanwhile.
	stale, written := index.Deletion{Shard: e.Shard, At: log.Pos{Segment: e.Origin.Segment, Offset: e.Origin.Offset + 1}}, make(chan error, 1)
	f.d.shard.Append(kindDelete, [][]byte{encodeDeletions([]index.Deletion{stale})}, func(_ log.Pos, err error) { written <- err })
	check(t, <-written)
	f.d.Fail(errors.New("crash"))
	f.d.Close()
	copyFiles(t, f.target, f.source, "")
	closeDrive(t, f.restore(f.source, 1, true))
	check(t, os.RemoveAll(filepath.Join(f.source.Path, badgerName)))
	f.restore(f.source, 1, true)
}

func TestRepairOfCopyKeepsDamagedRaftSegment(t *testing.T) {
	f := newCopyFixture(t)
	f.backUp("")
	name := fmt.Sprintf("%06d.log", f.d.raft.End().Segment)
	path := filepath.Join(f.target.Path, raftName, name)
	damaged, err := os.ReadFile(path)
	check(t, err)
	damaged[50]++ // in the head record
	check(t, os.WriteFile(path, damaged, 0o600))
	f.restore(f.target, 1, true)
	if kept, err := os.ReadFile(filepath.Join(f.target.Path, raftName+quarantineSuffix, name)); !bytes.Equal(kept, damaged) {
		t.Errorf("the segment was not kept: %v", err)
	}
}

func TestInterruptedHoldKeepsShardsAcrossRestarts(t *testing.T) {
	f := newCopyFixture(t)
	check(t, f.d.MarkHeld(time.Now()))
	f.d.Fail(errors.New("crash"))
	remove := func() error { return f.d.Delete(t.Context(), []node.Shard{copySpec(0).Shard}) }
	for range 2 {
		f.d.Close()
		if f.d = open(t, f.source); remove() == nil || f.d.CheckHold() == nil {
			t.Fatal("the drive must keep its shards, and report that the hold was interrupted")
		}
	}
	f.d.Release()
	check(t, remove())
}
