package index

import (
	"context"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"holdfast/node"
	"holdfast/node/drive/kv"
	"holdfast/node/drive/log"
	"holdfast/node/drive/shard"
)

func openTestDB(t testing.TB) *kv.DB {
	t.Helper()
	dir := t.TempDir()
	o := badger.DefaultOptions(dir).WithLoggingLevel(badger.ERROR).
		WithCompression(options.None).WithMemTableSize(4 << 20).WithValueThreshold(64 << 10)
	db, err := kv.Open(t.Context(), kv.Config{Options: o})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

func logPos(segment uint64, offset int64) log.Pos { return log.Pos{Segment: segment, Offset: offset} }

func testShard(n byte) node.Shard {
	s := node.Shard{Index: n % 3}
	s.Data[0], s.Data[15] = 1, n
	return s
}

func testHeader(n byte, blob uint64) shard.Header {
	return shard.Header{Spec: node.Spec{Shard: testShard(n), K: 2, M: 1, BlockLen: 100, Length: 250}, Blob: blob}
}

func putOp(p log.Pos, n byte, blob uint64) Op {
	return Op{Kind: Put, Pos: p, Bytes: 400, Shard: testHeader(n, blob)}
}

func copyOp(p log.Pos, n byte, blob uint64, origin log.Pos) Op {
	h := testHeader(n, blob)
	h.Origin = origin
	return Op{Kind: Copy, Pos: p, Bytes: 400, Shard: h}
}

func deleteOp(p log.Pos, n byte, before log.Pos) Op {
	return Op{Kind: Delete, Pos: p, Bytes: 80, Deleted: []Deletion{{testShard(n), before}}}
}

// fixture wraps an Index and records the arguments of its callbacks.
type fixture struct {
	*Index
	freed []uint64
	stale []Deletion
}

// openIndex opens an index on db and replays ops.
func openIndex(t testing.TB, db *kv.DB, ops ...Op) *fixture {
	t.Helper()
	f := &fixture{}
	x, err := Open(Config{
		DB:          db,
		FreeBlob:    func(e *Entry) error { f.freed = append(f.freed, e.Blob); return nil },
		OnStaleCopy: func(d Deletion) { f.stale = append(f.stale, d) },
		OnFailure:   func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	f.Index = x
	for _, op := range ops {
		if err := x.Replay(op); err != nil {
			t.Fatal(err)
		}
	}
	if err := x.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.Close() })
	return f
}

func (f *fixture) allStats() map[uint64]SegmentStats {
	all := map[uint64]SegmentStats{}
	for id := range f.segments.byID {
		all[id] = f.Segment(id).SegmentStats
	}
	return all
}

// wantLocation checks the position of a shard. A zero position means that it must not exist.
func (f *fixture) wantLocation(t testing.TB, n byte, want log.Pos) {
	t.Helper()
	e, ok, err := f.Get(testShard(n))
	if err != nil || ok == want.IsZero() || e.Location != want {
		t.Errorf("shard %d is at %s (%v, %v), want %s", n, e.Location, ok, err, want)
	}
}

func TestOpIsVisibleBeforeAndAfterFlush(t *testing.T) {
	f := openIndex(t, openTestDB(t))
	for _, flush := range []func() error{func() error { return nil }, f.Flush} {
		f.Submit(putOp(logPos(1, 100), 1, 0))
		f.Submit(putOp(logPos(1, 500), 2, 7))
		f.wantLocation(t, 1, logPos(1, 100))
		f.Submit(deleteOp(logPos(1, 900), 1, logPos(1, 900)))
		f.wantLocation(t, 1, log.Pos{})
		if err := flush(); err != nil {
			t.Fatal(err)
		}
		f.wantLocation(t, 1, log.Pos{})
		f.wantLocation(t, 2, logPos(1, 500))
	}
	if f.ShardCount() != 1 || f.NextBlob() != 8 || f.Applied() != logPos(1, 900) {
		t.Errorf("%d shards, next blob %d, applied %s", f.ShardCount(), f.NextBlob(), f.Applied())
	}
}

func TestBlobIsFreedOnDeleteOrReplace(t *testing.T) {
	f := openIndex(t, openTestDB(t))
	f.Submit(putOp(logPos(1, 100), 1, 5))
	f.Submit(putOp(logPos(1, 200), 1, 6))                  // frees 5
	f.Submit(copyOp(logPos(1, 300), 1, 6, logPos(1, 200))) // frees nothing
	f.Submit(putOp(logPos(1, 400), 2, 9))                  // blob 9 stays live
	f.Submit(deleteOp(logPos(1, 500), 1, logPos(1, 500)))  // frees 6
	f.Submit(deleteOp(logPos(1, 600), 3, logPos(1, 600)))  // deletes a shard that does not exist
	if err := f.Flush(); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(f.freed) != "[5 6]" {
		t.Errorf("freed %v", f.freed)
	}
}

func TestSegmentStatsCountLiveBytes(t *testing.T) {
	db := openTestDB(t)
	f := openIndex(t, db)
	f.Submit(putOp(logPos(1, 100), 1, 0))
	f.Submit(putOp(logPos(1, 500), 2, 0))
	f.Submit(putOp(logPos(2, 100), 2, 0))
	f.Submit(deleteOp(logPos(2, 500), 1, logPos(2, 500)))
	f.Submit(copyOp(logPos(3, 100), 2, 0, logPos(2, 100)))
	if err := f.Flush(); err != nil {
		t.Fatal(err)
	}
	want := "map[1:{0 0} 2:{0 80} 3:{400 0}]"
	if got := fmt.Sprint(f.allStats()); got != want {
		t.Errorf("stats = %s, want %s", got, want)
	}
	f.Close()
	f = openIndex(t, db)
	if got := fmt.Sprint(f.allStats()); got != want {
		t.Errorf("stats after reopen = %s, want %s", got, want)
	}
	f.PruneSegmentStats(func(segment uint64) bool { return segment == 3 })
	f.Submit(putOp(logPos(3, 500), 9, 0))
	f.Close()
	if got := fmt.Sprint(openIndex(t, db).allStats()); got != "map[3:{800 0}]" {
		t.Errorf("stats after removing two segments: %s", got)
	}
}

func TestLateCopyDoesNotResurrectShard(t *testing.T) {
	f := openIndex(t, openTestDB(t))
	f.Submit(putOp(logPos(1, 100), 1, 0))
	f.Submit(deleteOp(logPos(1, 500), 1, logPos(1, 500)))
	f.Submit(copyOp(logPos(2, 100), 1, 0, logPos(1, 100)))
	f.Submit(putOp(logPos(2, 500), 2, 0))
	f.Submit(putOp(logPos(2, 900), 2, 0))
	f.Submit(copyOp(logPos(3, 100), 2, 0, logPos(2, 500))) // a copy of the replaced record
	if err := f.Flush(); err != nil {
		t.Fatal(err)
	}
	f.wantLocation(t, 1, log.Pos{})
	f.wantLocation(t, 2, logPos(2, 900))
	if len(f.stale) != 1 || f.stale[0] != (Deletion{testShard(1), logPos(1, 101)}) {
		t.Errorf("stale copies reported: %v", f.stale)
	}
}

// The test replays a history with garbage-collected segments, starting from every position that
// Badger could have stored.
func TestReplayResultIsIndependentOfStart(t *testing.T) {
	history := []Op{
		putOp(logPos(1, 100), 1, 0),
		putOp(logPos(1, 500), 2, 0),
		putOp(logPos(1, 900), 3, 0),
		putOp(logPos(2, 100), 4, 0),
		deleteOp(logPos(2, 500), 2, logPos(2, 500)),
		copyOp(logPos(3, 100), 1, 0, logPos(1, 100)), // segment 1 is collected
		copyOp(logPos(3, 500), 3, 0, logPos(1, 900)),
		deleteOp(logPos(3, 900), 3, logPos(3, 900)),
		putOp(logPos(3, 950), 2, 0),                  // shard 2 is repaired
		copyOp(logPos(4, 100), 4, 0, logPos(2, 100)), // segment 2 is collected, and its deletion is copied
		deleteOp(logPos(4, 500), 2, logPos(2, 500)),
	}
	for start := range len(history) + 1 {
		db := openTestDB(t)
		f := openIndex(t, db)
		for _, op := range history[:start] {
			f.Submit(op)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		var left []Op
		for _, op := range history {
			if op.Pos.Segment > 2 {
				left = append(left, op)
			}
		}
		f = openIndex(t, db, left...)
		f.wantLocation(t, 1, logPos(3, 100))
		f.wantLocation(t, 2, logPos(3, 950))
		f.wantLocation(t, 3, log.Pos{})
		f.wantLocation(t, 4, logPos(4, 100))
		if f.ShardCount() != 3 {
			t.Errorf("start %d: %d shards", start, f.ShardCount())
		}
		f.Close()
	}
}

func TestListPagesInOrder(t *testing.T) {
	f := openIndex(t, openTestDB(t))
	for n := byte(1); n <= 50; n++ {
		f.Submit(putOp(logPos(1, int64(n)*1000), n, 0))
	}
	var after node.Shard
	seen := byte(0)
	for {
		page, err := f.List(context.Background(), after, 7)
		if err != nil {
			t.Fatal(err)
		}
		if len(page) == 0 {
			break
		}
		for _, e := range page {
			if seen++; e.Shard != testShard(seen) {
				t.Fatalf("%s in place %d", e.Shard, seen)
			}
		}
		after = page[len(page)-1].Shard
	}
	if seen != 50 {
		t.Errorf("%d listed", seen)
	}
}

func TestWaitForCapacityBlocksWhenQueueIsFull(t *testing.T) {
	x, err := Open(Config{DB: openTestDB(t), FreeBlob: func(*Entry) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for n := range maxPending {
		x.Submit(putOp(logPos(1, int64(n+1)*1000), byte(n), 0)) // ops are not applied until Start
	}
	if err := x.WaitForCapacity(ctx); err != nil {
		t.Errorf("%d pending: %v", maxPending, err)
	}
	x.Submit(putOp(logPos(2, 1), 1, 0))
	if err := x.WaitForCapacity(ctx); err == nil {
		t.Error("admitted although too much is pending")
	}
	if err := x.Start(); err != nil {
		t.Fatal(err)
	}
	if err := x.WaitForCapacity(context.Background()); err != nil {
		t.Error(err)
	}
	x.Close()
}

func TestEntryFormatIsStable(t *testing.T) {
	e := Entry{Spec: testHeader(5, 0).Spec, Blob: 0x0102, Location: logPos(3, 4096), Origin: logPos(1, 200), Bytes: 400}
	got := hex.EncodeToString(e.encode())
	if got != entryV1 {
		t.Errorf("the format changed; it is now\n%s", got)
	}
	back, err := decodeEntry(e.Shard, e.encode())
	if err != nil || back != e {
		t.Errorf("decoded %+v, %v", back, err)
	}
}

const entryV1 = "0102010064000000fa0000000000000002010000000000000300000000000000" +
	"00100000000000000100000000000000c8000000000000009001000000000000"

// A cached entry must never be stale, regardless of when it was looked up.
func TestEntryCacheIsInvalidatedWhenShardMoves(t *testing.T) {
	f := openIndex(t, openTestDB(t))
	f.Submit(putOp(logPos(1, 100), 1, 5))
	if err := f.Flush(); err != nil {
		t.Fatal(err)
	}
	f.wantLocation(t, 1, logPos(1, 100))
	if len(f.cache.entries) != 1 {
		t.Fatal("the entry was not cached")
	}
	old, applied := f.cache.entries[testShard(1)], f.cache.generation
	f.Submit(copyOp(logPos(2, 100), 1, 5, logPos(1, 100)))
	if err := f.Flush(); err != nil {
		t.Fatal(err)
	}
	f.wantLocation(t, 1, logPos(2, 100))
	f.Submit(deleteOp(logPos(2, 200), 1, logPos(2, 200)))
	if err := f.Flush(); err != nil {
		t.Fatal(err)
	}
	f.cache.add(&old, applied) // simulate a slow reader
	f.wantLocation(t, 1, log.Pos{})
	for n := range 2 * maxCachedEntries {
		old.Shard.Data[3], old.Shard.Data[4] = byte(n), byte(n>>8)
		f.cache.add(&old, f.cache.generation)
	}
	if n := len(f.cache.entries); n == 0 || n > maxCachedEntries {
		t.Errorf("%d entries are kept", n)
	}
}

func TestResumedReplayAcceptsCopiesFromCollectedSegments(t *testing.T) {
	db := openTestDB(t)
	interrupted, err := Open(Config{DB: db})
	if err != nil {
		t.Fatal(err)
	}
	for i := range maxTxnOps {
		if err := interrupted.Replay(putOp(logPos(2, int64(100+400*i)), 1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	f := openIndex(t, db, copyOp(logPos(3, 100), 2, 0, logPos(1, 100)))
	f.wantLocation(t, 2, logPos(3, 100))
}

func TestReplayKeepsBoundedNumberOfDeletions(t *testing.T) {
	var r replayState
	deletion := func(n int) Deletion {
		d := Deletion{At: logPos(2, int64(8*n))}
		d.Shard.Data[0], d.Shard.Data[1], d.Shard.Data[2] = byte(n), byte(n>>8), byte(n>>16)
		return d
	}
	for n := range 5 * deletionWindow {
		r.addDeletion(deletion(n))
		if e := (Entry{Spec: node.Spec{Shard: deletion(max(0, n-deletionWindow)).Shard}, Origin: logPos(1, 0)}); !r.isDeleted(&e) {
			t.Fatalf("a recent deletion was dropped after %d deletions", n)
		}
	}
	if n := len(r.deleted) + len(r.deletedEarlier); n > 2*deletionWindow {
		t.Errorf("%d deletions are in memory", n)
	}
}

func TestReplayAddsMissingDeletionOfStaleCopy(t *testing.T) {
	f := openIndex(t, openTestDB(t),
		deleteOp(logPos(2, 104), 1, logPos(2, 104)),
		deleteOp(logPos(2, 208), 2, logPos(2, 208)),
		copyOp(logPos(2, 304), 1, 0, logPos(1, 104)),
		deleteOp(logPos(2, 800), 1, logPos(1, 105)),
		copyOp(logPos(2, 904), 2, 0, logPos(1, 504))) // the process crashed before the second deletion
	f.wantLocation(t, 1, log.Pos{})
	f.wantLocation(t, 2, log.Pos{})
	if len(f.stale) != 1 || f.stale[0] != (Deletion{testShard(2), logPos(1, 505)}) {
		t.Errorf("stale copies reported: %v", f.stale)
	}
}
