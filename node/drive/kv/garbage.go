package kv

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

const (
	// sampleBlocks is the number of blocks from which garbage is estimated.
	sampleBlocks = 512
	// sampleEntries is the number of entries that are checked in each of these blocks.
	sampleEntries = 4
)

// entryTest reports whether a version of a key has some property.
type entryTest func(key []byte, version uint64) (bool, error)

func totalBytes(tables []*handle) (n int64) {
	for _, h := range tables {
		n += h.t.Size()
	}
	return n
}

// estimate returns about how many bytes of the tables of s are values that pass a test.
func (s *set) estimate(test entryTest) (int64, error) {
	tables := slices.Concat(s.levels...)
	stride := totalBytes(tables)/sampleBlocks + 1
	var sum float64
	for _, h := range tables {
		err := guard(h.path, func() error {
			share, err := h.sampleShare(int(h.t.Size()/stride)+1, test)
			sum += share * float64(h.t.Size())
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	return int64(sum), nil
}

// sampleShare returns the share of the table's bytes that pass a test, from about n blocks.
func (h *handle) sampleShare(n int, test entryTest) (share float64, err error) {
	it := h.t.NewIterator(table.NOCACHE)
	defer it.Close()
	starts := h.t.KeySplits(n, nil)
	for _, start := range starts {
		var all, passed int
		it.Seek([]byte(start))
		for i := 0; i < sampleEntries && it.Valid(); i++ {
			size := len(it.Key()) + len(it.Value().Value)
			all += size
			if it.Value().Meta&bitDelete == 0 {
				ok, err := test(y.ParseKey(it.Key()), y.ParseTs(it.Key()))
				if err != nil {
					return 0, err
				}
				if ok {
					passed += size
				}
			}
			it.Next()
		}
		share += float64(passed) / float64(max(all, 1)) / float64(len(starts))
	}
	return share, nil
}

// droppable reports whether merging all tables of s would drop a version. That requires a newer
// version in the tables that is older than the set's hold.
func (s *set) droppable(key []byte, version uint64) (bool, error) {
	limit := s.since
	if s.hold != nil {
		limit = s.hold.txn.ReadTs()
	}
	newer, err := s.newest(key, version, limit)
	return newer.ts > 0, err
}

// nextMerge returns the tables that the next compaction of Badger's Flatten merges: all of level 0,
// or else the oldest table of the first level in use, and the tables that they overlap below.
func (s *set) nextMerge(baseLevel int) *set {
	merge := &set{levels: make([][]*handle, 2), since: s.since, hold: s.hold}
	first := slices.IndexFunc(s.levels, func(tables []*handle) bool { return len(tables) > 0 })
	if first < 0 {
		return merge
	}
	top, next := s.levels[first], baseLevel
	if first > 0 {
		oldest := top[0]
		for _, h := range top {
			if h.t.MaxVersion() < oldest.t.MaxVersion() {
				oldest = h
			}
		}
		top, next = []*handle{oldest}, first+1
	}
	merge.levels[0] = top
	if next >= len(s.levels) {
		return merge
	}
	for _, h := range s.levels[next] {
		startsBefore := func(t *handle) bool { return compareKeys(t.t.Smallest(), h.t.Biggest()) <= 0 }
		endsAfter := func(t *handle) bool { return compareKeys(t.t.Biggest(), h.t.Smallest()) >= 0 }
		if slices.ContainsFunc(top, startsBefore) && slices.ContainsFunc(top, endsAfter) {
			merge.levels[1] = append(merge.levels[1], h)
		}
	}
	return merge
}

// compareKeys compares two keys of tables without their versions.
func compareKeys(a, b []byte) int { return bytes.Compare(y.ParseKey(a), y.ParseKey(b)) }

// mergedBytes returns about how many bytes a compaction of all tables of s writes.
func (s *set) mergedBytes() (int64, error) {
	dropped, err := s.estimate(s.droppable)
	return totalBytes(slices.Concat(s.levels...)) - dropped, err
}
