package kv

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

// countingSource counts the seek and next calls on an entrySource.
type countingSource struct {
	entrySource
	steps *int
}

func (c countingSource) seek(key []byte) error { *c.steps++; return c.entrySource.seek(key) }
func (c countingSource) next() error           { *c.steps++; return c.entrySource.next() }

// countScanSteps scans up to the given number of keys starting at from, and returns them with the
// number of source moves.
func countScanSteps(t *testing.T, d *DB, from []byte, keys int) (found []string, steps int) {
	t.Helper()
	txn := d.Begin(false)
	defer txn.Discard()
	it := txn.Iterate([]byte("key"))
	defer it.Close()
	for n, s := range it.sources {
		it.sources[n] = countingSource{s, &steps}
	}
	for it.Seek(from); it.Valid() && len(found) < keys; it.Next() {
		found = append(found, string(it.Item().Key()))
	}
	if txn.Err() != nil {
		t.Fatal(txn.Err())
	}
	return found, steps
}

// After one scan over many tombstones, later scans must skip them, whether they are in tables or in
// memory and despite nearby writes.
func TestTombstonesAreScannedOnce(t *testing.T) {
	dir := t.TempDir()
	d := openDB(t, dir)
	each := func(keys []int, f func(txn *Txn, key []byte) error) {
		for part := range slices.Chunk(keys, 500) { // stay within the transaction size limit
			mustUpdate(t, d, func(txn *Txn) (err error) {
				for _, n := range part {
					err = errors.Join(err, f(txn, testKey(n)))
				}
				return err
			})
		}
	}
	put := func(keys ...int) {
		each(keys, func(txn *Txn, key []byte) error { return txn.Set(key, []byte("value")) })
	}
	remove := func(keys ...int) { each(keys, (*Txn).Delete) }
	all := make([]int, 5001)
	for n := range all {
		all[n] = n
	}
	put(all...)
	if err := d.Close(); err != nil { // flushes the memtable to a table
		t.Fatal(err)
	}
	d = openDB(t, dir)
	remove(all[:5000]...)
	if found, steps := countScanSteps(t, d, testKey(0), 2); len(found) != 1 || steps < 5000 {
		t.Fatalf("%d steps to %q", steps, found)
	}
	few := func(want ...int) {
		t.Helper()
		found, steps := countScanSteps(t, d, testKey(0), 10)
		names := make([]string, len(want))
		for n := range want {
			names[n] = string(testKey(want[n]))
		}
		if !slices.Equal(found, names) || steps > 100 {
			t.Errorf("%d steps to %q, want %q", steps, found, names)
		}
	}
	few(5000)
	put(2500)
	few(2500, 5000)
	put(0, 4999)
	few(0, 2500, 4999, 5000)
	remove(2500)
	few(0, 4999, 5000)
	remove(0)
	few(4999, 5000)
}

// Readers scan while a writer fills and clears ranges. Each must see exactly the keys that existed
// at its version.
func TestGapsNeverHideAKey(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	d := openDB(t, t.TempDir())
	var mu sync.Mutex
	type state struct {
		at   uint64
		keys []string
	}
	states, live := []state{{}}, map[string]bool{}
	var done atomic.Bool
	var readers sync.WaitGroup
	for n := range 3 {
		readers.Add(1)
		go func() {
			defer readers.Done()
			for rng := rand.New(rand.NewPCG(uint64(n), 1)); !done.Load(); {
				txn := d.Begin(false)
				from := string(testKey(rng.IntN(600)))
				var got []string
				it := txn.Iterate([]byte("key"))
				for it.Seek([]byte(from)); it.Valid(); it.Next() {
					got = append(got, string(it.Item().Key()))
				}
				it.Close()
				mu.Lock()
				s := states[sort.Search(len(states), func(n int) bool { return states[n].at > txn.ReadTs() })-1]
				mu.Unlock()
				want := s.keys[sort.SearchStrings(s.keys, from):]
				if !slices.Equal(got, want) || txn.Err() != nil {
					t.Errorf("from %s at version %d: %d keys, want %d; %v", from, txn.ReadTs(), len(got), len(want), txn.Err())
					done.Store(true)
				}
				txn.Discard()
			}
		}()
	}
	rng := rand.New(rand.NewPCG(3, 3))
	for range scaleForShort(2000) {
		txn := d.Begin(true)
		from, fill := rng.IntN(600), rng.IntN(3) == 0
		for n := from; n < from+rng.IntN(300); n++ {
			if live[string(testKey(n))] = fill; fill {
				_ = txn.Set(testKey(n), make([]byte, 100))
			} else {
				_ = txn.Delete(testKey(n))
				delete(live, string(testKey(n)))
			}
		}
		mu.Lock() // publish the version and its expected state atomically
		if err := txn.Commit(); err != nil {
			t.Error(err)
		}
		after := d.Begin(false)
		states = append(states, state{after.ReadTs(), sortedKeys(live)})
		after.Discard()
		mu.Unlock()
	}
	done.Store(true)
	readers.Wait()
	if len(d.gaps.ranges[emptyRanges]) == 0 {
		t.Error("no range was ever recorded")
	}
}

func sortedKeys(live map[string]bool) (keys []string) {
	for k := range live {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// The test compares the cached ranges with a set of individual keys.
func TestGapCacheMatchesModel(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 1))
	for range scaleForShort(400) {
		g, empty := &gapCache{}, map[int]bool{}
		for range 60 {
			if n := rng.IntN(60); rng.IntN(3) == 0 {
				g.endCommit(g.beginCommit([][]byte{testKey(n)}, nil))
				delete(empty, n)
			} else {
				to := n + 1 + rng.IntN(20)
				g.add(emptyRanges, gap{testKey(n), testKey(to), 1, false}, g.committedBelow.Load())
				for ; n < to; n++ {
					empty[n] = true
				}
			}
			for n := range 80 {
				to := g.lookup(emptyRanges, testKey(n), 1)
				if (to != nil) != empty[n] {
					t.Fatalf("key %d: %v of %v", n, to, g)
				}
				if g.lookup(emptyRanges, testKey(n), 0) != nil {
					t.Fatal("a range is visible at a version before it was recorded")
				}
			}
			for n := 1; n < len(g.ranges[emptyRanges]); n++ {
				if bytes.Compare(g.ranges[emptyRanges][n-1].to, g.ranges[emptyRanges][n].from) >= 0 {
					t.Fatalf("ranges touch: %v", g)
				}
			}
		}
	}
}

func (g *gapCache) String() (s string) {
	for _, r := range g.ranges[emptyRanges] {
		s += fmt.Sprintf("[%q, %q) ", r.from, r.to)
	}
	return s
}

// A scan does not see writes committed after it started, so its range must not cover them.
func TestGapExcludesConcurrentWrite(t *testing.T) {
	g := &gapCache{}
	before := g.committedBelow.Load()
	ticket := g.beginCommit([][]byte{testKey(5)}, nil)
	during := g.committedBelow.Load()
	g.endCommit(ticket)
	for _, settled := range []uint64{before, during} {
		if g.add(emptyRanges, gap{testKey(1), testKey(9), 1, false}, settled); g.lookup(emptyRanges, testKey(5), 1) != nil {
			t.Errorf("recorded: %v", g)
		}
	}
	if g.add(emptyRanges, gap{testKey(1), testKey(9), 1, false}, g.committedBelow.Load()); len(g.ranges[emptyRanges]) != 1 {
		t.Errorf("not recorded: %v", g)
	}
	for n := range maxRecentWrites + 1 {
		g.endCommit(g.beginCommit([][]byte{testKey(100 + n)}, nil))
	}
	if g.add(emptyRanges, gap{testKey(20), testKey(30), 1, false}, before); len(g.ranges[emptyRanges]) != 1 {
		t.Errorf("a range was recorded although the recent writes overflowed: %v", g)
	}
}

// Setting a key splits a range, and writing the end key clears its relevance.
func TestWritesUpdateSkippableRanges(t *testing.T) {
	d := openDB(t, t.TempDir())
	skip := func(n int) (to []byte, there bool) {
		txn := d.Begin(false)
		defer txn.Discard()
		return txn.SkippableUntil(testKey(n))
	}
	record := func(from, to int) {
		txn := d.Begin(false)
		defer txn.Discard()
		txn.MarkSkippable(testKey(from), testKey(to), true)
	}
	old := d.Begin(false)
	defer old.Discard()
	mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(9), []byte("v")) })
	record(1, 9)
	if to, there := skip(3); !bytes.Equal(to, testKey(9)) || !there {
		t.Errorf("%q, %v", to, there)
	}
	if to, _ := old.SkippableUntil(testKey(3)); to != nil {
		t.Errorf("an older reader sees the range up to %q", to)
	}
	mustUpdate(t, d, func(txn *Txn) error { return txn.Delete(testKey(5)) })
	if to, there := skip(3); !bytes.Equal(to, testKey(9)) || !there {
		t.Errorf("after a deletion in the range: %q, %v", to, there)
	}
	mustUpdate(t, d, func(txn *Txn) error { return txn.Delete(testKey(9)) })
	if to, there := skip(3); !bytes.Equal(to, testKey(9)) || there {
		t.Errorf("after its end was deleted: %q, %v", to, there)
	}
	mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(5), []byte("v")) })
	if to, there := skip(3); !bytes.Equal(to, testKey(5)) || there {
		t.Errorf("after a key was set in it: %q, %v", to, there)
	}
	if to, _ := skip(5); to != nil {
		t.Errorf("a key that was set is skipped up to %q", to)
	}
}

// A frequently written key has many versions in the memtable.
func TestIteratorSeeksPastOldVersions(t *testing.T) {
	d := openDB(t, t.TempDir())
	for n := range 200 {
		mustUpdate(t, d, func(txn *Txn) error {
			return errors.Join(txn.Set(testKey(1), fmt.Append(nil, n)), txn.Set(testKey(2), []byte("v")))
		})
	}
	if found, steps := countScanSteps(t, d, testKey(0), 10); len(found) != 2 || steps > 50 {
		t.Errorf("%d steps to %q", steps, found)
	}
}

// When there are too many ranges, old ones are evicted and the newest is kept.
func TestNumberOfGapsIsLimited(t *testing.T) {
	g := &gapCache{}
	wide := func(n int) []byte { return fmt.Appendf(nil, "key%08d", n) }
	for n := range 2 * maxGaps {
		g.add(emptyRanges, gap{wide(10 * n), wide(10*n + 5), 1, false}, 0)
		if len(g.ranges[emptyRanges]) > maxGaps || g.lookup(emptyRanges, wide(10*n), 1) == nil {
			t.Fatalf("%d ranges after %d, and the newest is %v", len(g.ranges[emptyRanges]), n, g.lookup(emptyRanges, wide(10*n), 1))
		}
	}
}
