package log

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"testing"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/vfs"
)

// memConfig returns the configuration of an in-memory log with small segments.
func memConfig(fs vfs.FS) Config {
	return Config{FS: fs, Dir: "/log", Identity: "test", SegmentBytes: 4096, Spares: 2}
}

// writeSampleLog writes records of the given sizes, and returns them with the log's files.
func writeSampleLog(t testing.TB, sizes ...int) ([]testRecord, map[string][]byte) {
	t.Helper()
	m := vfs.NewMem()
	l, _ := open(t, memConfig(m), Pos{})
	var want []testRecord
	for i, n := range sizes {
		data := randomBytes(uint64(i), n)
		want = append(want, testRecord{put(t, l, 7, data), 7, data})
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return want, readLogFiles(t, m)
}

func readLogFiles(t testing.TB, fs vfs.FS) map[string][]byte {
	t.Helper()
	names, err := fs.ReadDir("/log")
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for _, n := range names {
		if files[n.Name()], err = vfs.ReadFile(fs, "/log/"+n.Name(), 1<<30); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// newMemFS creates an in-memory file system that contains the given log files.
func newMemFS(t testing.TB, files map[string][]byte) *vfs.Mem {
	t.Helper()
	m := vfs.NewMem()
	if err := m.MkdirAll("/log", 0o700); err != nil {
		t.Fatal(err)
	}
	for name, b := range files {
		f, err := m.OpenFile("/log/"+name, os.O_CREATE|os.O_RDWR, 0o600)
		if err == nil {
			_, err = f.WriteAt(b, 0)
		}
		if err == nil {
			err = f.Sync()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := m.SyncDir("/log"); err != nil {
		t.Fatal(err)
	}
	return m
}

// withFlippedByte returns a copy of files in which byte i of the named file is corrupt.
func withFlippedByte(files map[string][]byte, name string, i int) map[string][]byte {
	bad := map[string][]byte{}
	for n, b := range files {
		bad[n] = b
	}
	bad[name] = bytes.Clone(files[name])
	bad[name][i] ^= 0x10
	return bad
}

var sampleSizes = []int{50, 0, 110, 900, 1, 1700, 8, 9, 600, 2300, 40, 700, 1500, 300, 900}

func TestEveryFlippedByteIsDetectedOrHarmless(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	want, files := writeSampleLog(t, sampleSizes...)
	if len(files) < 2 {
		t.Fatalf("%d segments", len(files))
	}
	used, found := 0, 0
	for name := range files {
		for i := range files[name] {
			if files[name][i] != 0 {
				used++
			}
			l, got, err := tryOpen(memConfig(newMemFS(t, withFlippedByte(files, name, i))), Pos{})
			switch {
			case err == nil:
				wantRecords(t, got, want)
				l.Close()
			case errors.Is(err, ErrCorrupt):
				found++
				wantRecords(t, got, want[:len(got)])
			default:
				t.Fatalf("byte %d of %s: %v", i, name, err)
			}
		}
	}
	if found < used-headerLen { // excluding the mark, whose loss is harmless
		t.Errorf("%d flips were found, of %d bytes that are not zero", found, used)
	}
}

func TestSalvageSkipsOnlyCorruptRecords(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	want, files := writeSampleLog(t, sampleSizes...)
	for name := range files {
		for i := 0; i < len(files[name]); i += 3 {
			cfg := memConfig(newMemFS(t, withFlippedByte(files, name, i)))
			reports := 0
			cfg.AllowGaps = true
			cfg.Salvage = func(from, to Pos, err error) error { reports++; return nil }
			l, got, err := tryOpen(cfg, Pos{})
			if err != nil {
				t.Fatalf("byte %d of %s: %v", i, name, err)
			}
			if len(got) < len(want)-1 || len(got) < len(want) && reports == 0 {
				t.Fatalf("byte %d of %s: %d records of %d, %d reports", i, name, len(got), len(want), reports)
			}
			k := 0
			for _, g := range got {
				for k < len(want) && want[k].pos != g.pos {
					k++
				}
				if k == len(want) || !bytes.Equal(want[k].data, g.data) {
					t.Fatalf("byte %d of %s: a record at %s that was never written", i, name, g.pos)
				}
			}
			p := put(t, l, 1, []byte("after"))
			if _, data, err := l.Read(p, nil); err != nil || string(data) != "after" {
				t.Fatalf("byte %d of %s: append after salvage: %v", i, name, err)
			}
			l.Close()
		}
	}
}

func TestMissingOrForeignSegmentIsRejected(t *testing.T) {
	_, files := writeSampleLog(t, sampleSizes...)
	missing := map[string][]byte{}
	for n, b := range files {
		missing[n] = b
	}
	delete(missing, "000002.log")
	if _, _, err := tryOpen(memConfig(newMemFS(t, missing)), Pos{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("segment 2 missing: %v", err)
	}
	cfg := memConfig(newMemFS(t, files))
	cfg.Identity = "another drive"
	if l, got, err := tryOpen(cfg, Pos{}); err == nil && len(got) > 0 {
		t.Errorf("another drive's log was read: %d records", len(got))
		l.Close()
	}
	swapped := map[string][]byte{}
	for n, b := range files {
		swapped[n] = b
	}
	swapped["000001.log"], swapped["000002.log"] = files["000002.log"], files["000001.log"]
	if _, _, err := tryOpen(memConfig(newMemFS(t, swapped)), Pos{}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("segments swapped: %v", err)
	}
}

func TestAckedRecordsSurvivePowerCut(t *testing.T) {
	for seed := range uint64(60) {
		runPowerCutTest(t, seed)
	}
}

// runPowerCutTest repeatedly appends records and simulates a power failure partway through. After
// each one, all acknowledged records must exist, and no record that was never written.
func runPowerCutTest(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 2))
	config := func(fs vfs.FS) Config {
		cfg := memConfig(fs)
		cfg.SegmentBytes *= int64(1 + seed%3) // more than one page, so that old data remains after the tail
		return cfg
	}
	m := vfs.NewMem()
	acked := map[Pos][]byte{}
	written := map[string]bool{}
	var floor uint64 // segments below this one were removed
	for round := range 4 {
		faulty := vfs.NewFaulty(m, nil)
		cut := make(chan *vfs.Mem, 1)
		at, op := 1+r.IntN(12), vfs.OpSync
		if r.IntN(2) == 0 {
			op = vfs.OpWrite
		}
		crash := rand.New(rand.NewPCG(seed, uint64(round)))
		ackedThen := map[Pos][]byte{}
		var mu sync.Mutex
		faulty.SetFaults(func(c vfs.Call) vfs.Fault {
			if c.Op == op && c.N == at {
				mu.Lock() // snapshot first, because more records may be acknowledged during the crash
				for p, d := range acked {
					ackedThen[p] = d
				}
				mu.Unlock()
				cut <- m.Crash(crash)
			}
			return vfs.Fault{}
		})
		l, _ := open(t, config(faulty), Pos{})
		var all sync.WaitGroup
		for i := range 20 {
			data := randomBytes(seed*1000+uint64(round*100+i), r.IntN(1500))
			written[string(data)] = true
			all.Add(1)
			l.Append(1, [][]byte{data}, func(p Pos, err error) {
				if err == nil {
					mu.Lock()
					acked[p] = data
					mu.Unlock()
				}
				all.Done()
			})
			if r.IntN(3) == 0 {
				all.Wait()
			}
			if r.IntN(6) == 0 { // remove segments, so that they are reused
				if segments := l.Segments(); len(segments) > 0 {
					floor = max(floor, segments[r.IntN(len(segments))].ID)
					_ = l.RemoveBefore(floor)
				}
			}
		}
		all.Wait()
		l.Close()
		select {
		case m = <-cut:
			acked = ackedThen
		default: // the crash point was not reached
			m = m.Crash(crash)
		}
		l, got, err := tryOpen(config(m), Pos{})
		if err != nil {
			t.Fatalf("seed %d round %d: %v", seed, round, err)
		}
		l.Close()
		have := map[Pos][]byte{}
		for _, g := range got {
			have[g.pos] = g.data
			if !written[string(g.data)] {
				t.Fatalf("seed %d: a record at %s that was never written", seed, g.pos)
			}
		}
		for p, d := range acked {
			if p.Segment >= floor && !bytes.Equal(have[p], d) {
				t.Fatalf("seed %d round %d: the acknowledged record at %s is lost", seed, round, p)
			}
		}
		acked = have
	}
}

func TestAppendsFailAfterSyncFailure(t *testing.T) {
	for n := 1; n < 6; n++ {
		faulty := vfs.NewFaulty(vfs.NewMem(), nil)
		cfg := memConfig(faulty)
		cfg.SegmentBytes = 64 << 10
		failures := 0
		cfg.OnFailure = func(error) { failures++ }
		l, _ := open(t, cfg, Pos{})
		put(t, l, 1, []byte("fine"))
		faulty.SetFaults(func(c vfs.Call) vfs.Fault {
			if c.Op == vfs.OpSync && c.N == n {
				return vfs.Fault{Err: syscall.EIO}
			}
			return vfs.Fault{}
		})
		for i := 1; i <= n+3; i++ {
			_, err := tryPut(l, 1, []byte("later"))
			if (err == nil) != (i < n) {
				t.Fatalf("sync %d fails: append %d: %v", n, i, err)
			}
			if err != nil && (!errors.Is(err, ErrFailed) || !errors.Is(err, syscall.EIO)) {
				t.Fatalf("append failed with unexpected error %v", err)
			}
		}
		if err := l.Close(); !errors.Is(err, ErrFailed) || failures != 1 {
			t.Errorf("Close = %v after %d OnFailure calls", err, failures)
		}
	}
}

func TestLogResumesAfterFullFileSystem(t *testing.T) {
	m := vfs.NewMem()
	faulty := vfs.NewFaulty(m, nil)
	cfg := memConfig(faulty)
	cfg.OnFailure = func(err error) { t.Errorf("failure: %v", err) }
	l, _ := open(t, cfg, Pos{})
	want := []testRecord{{put(t, l, 1, []byte("before")), 1, []byte("before")}}
	full := true
	faulty.SetFaults(func(c vfs.Call) vfs.Fault {
		if full && c.Op == vfs.OpWrite && c.Len > headerLen {
			return vfs.Fault{Err: syscall.ENOSPC, Short: c.Len / 2}
		}
		return vfs.Fault{}
	})
	for range 5 {
		if _, err := tryPut(l, 1, randomBytes(1, 2000)); !vfs.IsFull(err) {
			t.Fatalf("append to a full file system: %v", err)
		}
	}
	faulty.SetFaults(func(vfs.Call) vfs.Fault { return vfs.Fault{} })
	for i := range 10 {
		data := randomBytes(uint64(i), 900)
		want = append(want, testRecord{put(t, l, 2, data), 2, data})
	}
	l.Close()
	_, got := open(t, memConfig(m), Pos{})
	wantRecords(t, got, want)
}

// putBatch appends records in a single write and returns the position of the last one.
func putBatch(l *Log, records ...[]byte) Pos {
	var wait sync.WaitGroup
	wait.Add(len(records))
	var at Pos
	l.queue.mu.Lock()
	for _, d := range records {
		parts := [][]byte{d}
		l.queue.entries = append(l.queue.entries, entry{kind: 1, parts: parts, size: len(d),
			sum: payloadChecksum(parts), done: func(p Pos, err error) { at = p; wait.Done() }})
	}
	l.queue.mu.Unlock()
	l.queue.wake <- struct{}{}
	wait.Wait()
	return at
}

func TestTornRecordNeverReappears(t *testing.T) {
	// A batch of two records is torn so that only the second survives. The first is then rewritten
	// byte for byte, and the second must not reappear after it. The first record ends on a page
	// boundary, so that padding does not overwrite the second.
	m := vfs.NewMem()
	l, _ := open(t, multiPageConfig(m), Pos{})
	put(t, l, 1, []byte("base"))
	size := pageBytes - RecordSize(headInfoLen) - RecordSize(len("base"))
	first, second := randomBytes(1, int(size)-headerLen), randomBytes(2, 480-headerLen)
	at := putBatch(l, first, second)
	if at.Offset != pageBytes {
		t.Fatalf("the second record is at %s", at)
	}
	l.Close()
	files := readLogFiles(t, m)
	torn := bytes.Clone(files["000001.log"])
	clear(torn[at.Offset-size : at.Offset]) // the first record
	clear(torn[at.Offset+480:])             // the mark
	m = newMemFS(t, map[string][]byte{"000001.log": torn})
	l, got := open(t, multiPageConfig(m), Pos{})
	if len(got) != 1 {
		t.Fatalf("%d records after the torn tail was cut, want 1", len(got))
	}
	cut := readLogFiles(t, m)["000001.log"]
	put(t, l, 1, first)
	l.Close()
	again := bytes.Clone(readLogFiles(t, m)["000001.log"])
	copy(again[at.Offset:], cut[at.Offset:at.Offset+headerLen]) // the mark was not synced
	_, got = open(t, multiPageConfig(newMemFS(t, map[string][]byte{"000001.log": again})), Pos{})
	if len(got) != 2 || !bytes.Equal(got[1].data, first) {
		t.Fatalf("%d records, want base and the first", len(got))
	}
}

func TestStaleRecordBreaksChecksumChain(t *testing.T) {
	// Splice in a record from a different history of the same log. It is intact and at the right
	// position, but its successor does not reference it.
	history := func(version uint64) ([]testRecord, map[string][]byte) {
		m := vfs.NewMem()
		l, _ := open(t, memConfig(m), Pos{})
		var all []testRecord
		for i := range uint64(5) {
			data := randomBytes(i, 100)
			if i == 2 {
				data = randomBytes(100+version, 100)
			}
			all = append(all, testRecord{put(t, l, 1, data), 1, data})
		}
		l.Close()
		return all, readLogFiles(t, m)
	}
	all, files := history(1)
	_, stale := history(2)
	at := all[2].pos.Offset
	copy(files["000001.log"][at:at+RecordSize(100)], stale["000001.log"][at:])
	_, got, err := tryOpen(memConfig(newMemFS(t, files)), Pos{})
	if !errors.Is(err, ErrCorrupt) {
		t.Errorf("%d records, %v", len(got), err)
	}
}

func TestRemoveSegmentDuringRead(t *testing.T) {
	l, _ := open(t, memConfig(vfs.NewMem()), Pos{})
	var places []Pos
	for i := range 40 {
		places = append(places, put(t, l, 1, randomBytes(uint64(i), 1000)))
	}
	segments := l.Segments()
	if len(segments) < 5 {
		t.Fatalf("%d segments", len(segments))
	}
	seg, err := l.files.acquire(1)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.RemoveBefore(3); err != nil {
		t.Fatal(err)
	}
	if err := readFull(l.files.readAt, seg, make([]byte, 10), 0); err != nil {
		t.Errorf("a reader lost its segment: %v", err)
	}
	l.files.release(seg)
	if _, _, err := l.Read(places[0], nil); !errors.Is(err, ErrNoSegment) {
		t.Errorf("read of a removed segment: %v", err)
	}
	last := segments[len(segments)-1].ID
	if err := l.RemoveBefore(last + 10); err != nil {
		t.Fatal(err)
	}
	if left := l.Segments(); len(left) != 1 || left[0].ID != last {
		t.Errorf("remaining segments: %v; want only the active one", left)
	}
	put(t, l, 1, []byte("still"))
	l.Close()
}

func TestAppendsFollowReplayStartAfterTailLoss(t *testing.T) {
	_, files := writeSampleLog(t, 10, 20)
	cfg := memConfig(newMemFS(t, files))
	cfg.AllowGaps = true
	seen := Pos{Segment: 1, Offset: 3000}
	l, got := open(t, cfg, seen)
	if len(got) != 0 {
		t.Errorf("replayed %d records from beyond the end", len(got))
	}
	if p := put(t, l, 1, []byte("x")); !seen.Less(p) {
		t.Errorf("appended at %s, the caller has seen %s", p, seen)
	}
	l.Close()
}
