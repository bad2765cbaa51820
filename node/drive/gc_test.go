package drive

import (
	"context"
	"encoding/binary"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/node"
	"holdfast/node/drive/log"
)

// openGCDrive opens a drive with small segments and stops its background garbage collector.
func openGCDrive(t testing.TB) *Drive {
	t.Helper()
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.SegmentBytes = 64 << 10
	d := open(t, cfg)
	d.gc.stop()
	return d
}

// collectAll runs garbage collection until no segment is eligible.
func collectAll(t testing.TB, d *Drive) {
	t.Helper()
	for {
		check(t, d.index.Flush())
		again, err := d.collectOnce(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		if !again {
			return
		}
	}
}

func logBytes(d *Drive) (n int64) {
	for _, s := range d.shard.Segments() {
		n += s.Bytes
	}
	return n
}

func TestGCReclaimsDeadSpace(t *testing.T) {
	t.Parallel()
	d := openGCDrive(t)
	var all []node.Spec
	for i := range 100 {
		s := testSpec(i, 4096, 10_000)
		put(t, d, s, content(s, 1))
		all = append(all, s)
	}
	before := logBytes(d)
	var gone []node.Shard
	var kept []node.Spec
	for i, s := range all {
		if i%5 == 0 {
			kept = append(kept, s)
		} else {
			gone = append(gone, s.Shard)
		}
	}
	if err := d.Delete(context.Background(), gone); err != nil {
		t.Fatal(err)
	}
	collectAll(t, d)
	if after := logBytes(d); after > before/2 {
		t.Errorf("the log had %d bytes, has %d, of which %d are needed", before, after, len(kept)*10_000)
	}
	wantShards(t, d, kept)
	d = crash(t, d, func(path string) bool { return !strings.HasPrefix(path, "/badger/") })
	wantShards(t, d, kept)
	if n := d.Status().Shards; n != int64(len(kept)) {
		t.Errorf("%d shards after the index was rebuilt, want %d", n, len(kept))
	}
	closeDrive(t, d)
}

func TestGCKeepsDeletionWhileShardRecordExists(t *testing.T) {
	t.Parallel()
	d := openGCDrive(t)
	victim := testSpec(1000, 4096, 3000)
	put(t, d, victim, content(victim, 1))
	var full []node.Spec // keeps the victim's segment from being collected
	for i := range 5 {
		s := testSpec(i, 4096, 10_000)
		put(t, d, s, content(s, 1))
		full = append(full, s)
	}
	var junk []node.Shard
	for i := range 20 {
		s := testSpec(100+i, 4096, 10_000)
		put(t, d, s, content(s, 1))
		junk = append(junk, s.Shard)
		if i == 5 {
			if err := d.Delete(context.Background(), []node.Shard{victim.Shard}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := d.Delete(context.Background(), junk); err != nil {
		t.Fatal(err)
	}
	first := d.shard.Segments()[0].ID
	collectAll(t, d)
	if s := d.shard.Segments(); s[0].ID != first || len(s) > 3 {
		t.Fatalf("remaining segments: %v; want the first kept and the junk segments removed", s)
	}
	d = crash(t, d, func(path string) bool { return !strings.HasPrefix(path, "/badger/") })
	defer closeDrive(t, d)
	wantNoShard(t, d, victim)
	wantShards(t, d, full)
}

// Otherwise the log, and the memory needed to replay it, would grow without limit.
func TestLongLivedShardDoesNotPinDeletions(t *testing.T) {
	t.Parallel()
	const rounds = 20
	d := openGCDrive(t)
	var stay []node.Spec
	for i := range 20 {
		s := testSpec(i, 65536, 8000)
		put(t, d, s, content(s, 1))
		stay = append(stay, s)
	}
	gone := make([]node.Shard, maxDeletions)
	for round := range rounds {
		for i := range gone {
			gone[i] = testSpec(1000+round*maxDeletions+i, 1, 1).Shard
		}
		if err := d.delete(context.Background(), gone); err != nil {
			t.Fatal(err)
		}
	}
	closeDrive(t, d) // flush everything to tables, so that no replay needs a deletion record
	d = open(t, d.cfg)
	defer closeDrive(t, d)
	d.gc.stop()
	collectAll(t, d)
	kept := int64(0)
	for _, s := range d.shard.Segments() {
		kept += d.index.Segment(s.ID).Deletions
	}
	if all := int64(rounds * maxDeletions * deletionLen); kept > all/4 {
		t.Errorf("of %d bytes of deletions %d are kept, for %d shards of 8 KB", all, kept, len(stay))
	}
	wantShards(t, d, stay)
}

func TestGCKeepsSegmentWithCorruptRecords(t *testing.T) {
	t.Parallel()
	d := openGCDrive(t)
	defer closeDrive(t, d)
	var gone []node.Shard
	for i := range 30 {
		s := testSpec(i, 4096, 10_000)
		put(t, d, s, content(s, 1))
		if i > 0 {
			gone = append(gone, s.Shard)
		}
	}
	path, from, _ := shardLocation(t, d, testSpec(0, 4096, 10_000))
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	flipByte(t, f, from+500)
	if err := d.Delete(context.Background(), gone); err != nil {
		t.Fatal(err)
	}
	collectAll(t, d) // must terminate
	if err := d.Verify(context.Background(), testSpec(0, 1, 1).Shard, nil); !kind.Is(err, kind.Corrupt) {
		t.Errorf("the damaged shard: %v", err)
	}
	repaired := testSpec(0, 4096, 10_000)
	put(t, d, repaired, content(repaired, 1))
	collectAll(t, d)
	if s := d.shard.Segments(); s[0].ID == 1 {
		t.Error("the damaged segment stays although nothing in it is needed")
	}
	wantShard(t, d, repaired, content(repaired, 1))
}

func TestConcurrentReadsAndWritesDuringGC(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	cfg.SegmentBytes, cfg.BlobBytes = 64<<10, 12_000
	d := open(t, cfg)
	defer closeDrive(t, d)
	const workers, rounds, names = 6, 40, 12
	var all sync.WaitGroup
	for w := range workers {
		all.Add(1)
		go func() {
			defer all.Done()
			for i := range rounds {
				s := testSpec(w*100+i%names, 4096, uint64(3000+i%4*3500))
				if err := tryPut(d, s, content(s, 1)); err != nil {
					t.Errorf("put: %v", err)
					return
				}
				got, err := tryRead(d, s)
				if err != nil || string(got) != string(content(s, 1)) {
					t.Errorf("read %s: %v", s.Shard, err)
				}
				if i%3 > 0 {
					if err := d.Delete(context.Background(), []node.Shard{s.Shard}); err != nil {
						t.Errorf("delete: %v", err)
					}
				}
				if _, err := d.List(context.Background(), s.Shard, 5); err != nil {
					t.Errorf("list: %v", err)
				}
			}
		}()
	}
	all.Wait()
}

func TestReadsFollowShardsMovedByGC(t *testing.T) {
	t.Parallel()
	d := openGCDrive(t)
	defer closeDrive(t, d)
	kept := testSpec(0, 4096, 10_000)
	put(t, d, kept, content(kept, 1))
	stop := make(chan struct{})
	var all sync.WaitGroup
	for range 3 {
		all.Add(1)
		go func() {
			defer all.Done()
			for {
				got, err := tryRead(d, kept)
				// A reader that is starved of CPU may find the shard moved on every attempt.
				if !kind.Is(err, kind.Unavailable) && (err != nil || string(got) != string(content(kept, 1))) {
					t.Errorf("read: %v", err)
					return
				}
				select {
				case <-stop:
					return
				default:
				}
			}
		}()
	}
	for round := range 10 {
		var junk []node.Shard
		for i := range 12 {
			s := testSpec(1+round*20+i, 4096, 10_000)
			put(t, d, s, content(s, 1))
			junk = append(junk, s.Shard)
		}
		if err := d.Delete(context.Background(), junk); err != nil {
			t.Fatal(err)
		}
		collectAll(t, d)
	}
	close(stop)
	all.Wait()
}

// copyDatabaseSnapshot copies a database without its memtables. It retries until no compaction
// overlaps the copy, because a power failure captures all files at the same instant.
func copyDatabaseSnapshot(t *testing.T, from, to string) {
	t.Helper()
	manifest := func() string {
		b, err := os.ReadFile(filepath.Join(from, badger.ManifestFilename))
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	for before := ""; before != manifest(); {
		if err := os.RemoveAll(to); err != nil {
			t.Fatal(err)
		}
		before = manifest()
		copyDrive(t, from, to, skipMemtables)
	}
}

// The test writes like a group replica, alongside the index, until Badger has flushed, and then
// discards the memtables. All writes up to FlushedVersion must survive, along with the matching log
// position.
func TestFlushedWritesSurviveMemtableLoss(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	d := openGCDrive(t)
	value := make([]byte, 512<<10)
	key := func(i int) []byte { return []byte{'g', byte(i >> 8), byte(i)} }
	var versions []uint64
	var applied []log.Pos
	for i := 0; len(versions) == 0 || d.FlushedVersion() < versions[len(versions)/2]; i++ {
		s := testSpec(i, 4096, 100)
		put(t, d, s, content(s, 1))
		if err := d.index.Flush(); err != nil {
			t.Fatal(err)
		}
		err := d.KV().Badger().Update(func(txn *badger.Txn) error { return txn.Set(key(i), value) })
		if err != nil {
			t.Fatal(err)
		}
		versions = append(versions, d.Version())
		applied = append(applied, d.index.Applied())
	}
	flushed := d.FlushedVersion()
	if flushed > d.Version() {
		t.Fatalf("flushed %d of %d", flushed, d.Version())
	}
	dir := filepath.Join(vfstest.MemoryDir(t), "badger")
	copyDatabaseSnapshot(t, d.path(badgerName), dir)
	closeDrive(t, d)
	db, err := badger.Open(badgerOptions(dir, d.identity.Drive, defaultMemTable).WithLogger(badgerLogger{d.log, d.Fail, &logLimiter{}}))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	last := 0
	for i, v := range versions {
		err := db.View(func(txn *badger.Txn) error { _, err := txn.Get(key(i)); return err })
		if err != nil && v <= flushed {
			t.Fatalf("transaction %d, version %d of %d flushed: %v", i, v, flushed, err)
		}
		if v <= flushed {
			last = i
		}
	}
	var state []byte
	err = db.View(func(txn *badger.Txn) error {
		item, err := txn.Get([]byte("sp"))
		if err != nil {
			return err
		}
		state, err = item.ValueCopy(nil)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := decodeIndexPosition(state); got.Less(applied[last]) {
		t.Errorf("the index is at %s, the transaction flushed last had it at %s", got, applied[last])
	}
}

// decodeIndexPosition extracts the applied position from the index's encoded state.
func decodeIndexPosition(state []byte) log.Pos {
	return log.Pos{
		Segment: binary.LittleEndian.Uint64(state),
		Offset:  int64(binary.LittleEndian.Uint64(state[8:])),
	}
}

func TestReplaySizeIsLimited(t *testing.T) {
	t.Parallel()
	d := openGCDrive(t)
	defer closeDrive(t, d)
	s := testSpec(1, 4096, 100)
	put(t, d, s, content(s, 1))
	if err := d.index.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := d.limitReplaySize(); err != nil {
		t.Fatal(err)
	}
	want := d.index.Applied()
	if !d.gc.flushTracker.flushedPos(d).Less(want) {
		t.Fatal("the index was flushed too early")
	}
	d.gc.written.Add(maxReplayBytes)
	if err := d.limitReplaySize(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(20 * time.Second); d.gc.flushTracker.flushedPos(d).Less(want); {
		if time.Now().After(deadline) {
			t.Fatal("the memtable was not flushed")
		}
		runtime.Gosched() // let Badger's flush goroutine run
	}
}
