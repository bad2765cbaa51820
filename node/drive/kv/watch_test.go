package kv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// Many keys are set before, after and inside the range during the scan.
func TestLongScanRecordsGaps(t *testing.T) {
	d := openDB(t, t.TempDir())
	each := func(count int, f func(txn *Txn, n int) error) {
		for from := 0; from < count; from += 500 { // stay within the transaction size limit
			mustUpdate(t, d, func(txn *Txn) (err error) {
				for n := from; n < from+500; n++ {
					err = errors.Join(err, f(txn, n))
				}
				return err
			})
		}
	}
	dead := func(n int) []byte { return fmt.Appendf(nil, "key/m/%04d", n) }
	hold := d.Begin(false) // keeps the deletions from being compacted
	defer hold.Discard()
	each(2000, func(txn *Txn, n int) error { return txn.Delete(dead(n)) })
	txn := d.Begin(false)
	defer txn.Discard()
	it := txn.Iterate([]byte("key"))
	mustUpdate(t, d, func(txn *Txn) error { return txn.Set(dead(700), nil) })
	each(7000, func(txn *Txn, n int) error { return txn.Set(fmt.Appendf(nil, "key/%c/%04d", "az"[n%2], n), nil) })
	mustUpdate(t, d, func(txn *Txn) error { return txn.Set(dead(1400), nil) })
	if it.Seek([]byte("key")); it.Valid() {
		t.Errorf("the walk finds %s", it.Item().Key())
	}
	it.Close()
	found, steps := countScanSteps(t, d, dead(0), 3)
	if want := []string{string(dead(700)), string(dead(1400)), "key/z/0001"}; !slices.Equal(found, want) || steps > 200 {
		t.Errorf("%d steps to %q", steps, found)
	}
	if found, _ := countScanSteps(t, d, []byte("key"), 10_000); len(found) != 7002 || len(d.gaps.watches) > 0 {
		t.Errorf("%d keys, and %d watches are left", len(found), len(d.gaps.watches))
	}
}

// Scans of any length overlap with writes and with each other, and each records a range that it saw
// as empty. No recorded range may contain a key set since the scan started, or mark its end as
// relevant if that key was written since.
func TestLongScansNeverHideAKey(t *testing.T) {
	type walk struct {
		writeWatch
		began   int // index into the log
		watched bool
	}
	rng := rand.New(rand.NewPCG(6, 1))
	name := func(n int) []byte { return fmt.Appendf(nil, "%05d", n) }
	g, recorded := &gapCache{}, 0
	var log []recentWrite
	var walks []*walk
	for range 260 {
		switch n := rng.IntN(max(1, len(walks))); {
		case len(walks) < 6:
			walks = append(walks, &walk{writeWatch: writeWatch{prefix: name(rng.IntN(30_000))[:rng.IntN(3)], committedBelow: g.committedBelow.Load()}, began: len(log)})
		case !walks[n].watched: // the watch may start too late
			walks[n].watched = true
			g.startWatch(&walks[n].writeWatch)
		case rng.IntN(2) == 0:
			sets, deleted := [][]byte{}, map[string]struct{}{}
			from, width := rng.IntN(30_000), 1+rng.IntN(8000)
			for range rng.IntN(2500) {
				w := recentWrite{name(from + rng.IntN(width)), rng.IntN(4) == 0}
				if log = append(log, w); w.deleted {
					deleted[string(w.key)] = struct{}{}
				} else {
					sets = append(sets, w.key)
				}
			}
			g.ranges[skippableRanges] = nil
			g.endCommit(g.beginCommit(sets, deleted))
		default:
			w := walks[n]
			for range 3 { // ranges both inside and outside the prefix
				from := rng.IntN(30_000)
				r := gap{name(from), name(from + 1 + rng.IntN(5000)), 1, true}
				if len(w.prefix) > 0 && rng.IntN(2) == 0 {
					r.from, r.to = w.prefix, prefixEnd(w.prefix)
				}
				if n := slices.IndexFunc(log[w.began:], func(l recentWrite) bool { return l.deleted && string(l.key) > string(r.from) }); n >= 0 && rng.IntN(3) == 0 {
					r.to = log[w.began+n].key
				}
				g.ranges[skippableRanges] = nil
				g.add(skippableRanges, r, w.committedBelow)
				if len(g.ranges[skippableRanges]) == 0 {
					continue
				}
				if g.writes-w.committedBelow > maxRecentWrites {
					recorded++
				}
				last := g.ranges[skippableRanges][len(g.ranges[skippableRanges])-1]
				if string(g.ranges[skippableRanges][0].from) < string(r.from) || string(last.to) > string(r.to) {
					t.Fatalf("more than [%s, %s) is recorded", r.from, r.to)
				}
				for _, l := range log[w.began:] {
					if !l.deleted && g.lookup(skippableRanges, l.key, 1) != nil || last.endIsRelevant && string(l.key) == string(last.to) {
						t.Fatalf("the walk of [%s, %s) hides the write of %s", r.from, r.to, l.key)
					}
				}
			}
			if len(w.set) > maxSpans {
				t.Fatalf("%d spans", len(w.set))
			}
			g.stopWatch(&w.writeWatch)
			walks = slices.Delete(walks, n, n+1)
		}
	}
	if recorded < 10 {
		t.Errorf("%d long walks were recorded", recorded)
	}
}
