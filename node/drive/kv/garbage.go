package kv

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

const (
	// sampleBlocks is the number of blocks sampled to estimate garbage.
	sampleBlocks = 512
	// sampleEntries is the number of entries checked in each sampled block.
	sampleEntries = 4
)

// entryPredicate reports whether a version of a key matches some condition.
type entryPredicate func(key []byte, version uint64) (bool, error)

func totalBytes(tables []*tableHandle) (n int64) {
	for _, h := range tables {
		n += h.t.Size()
	}
	return n
}

// estimateBytes estimates the total size of the entries in s that satisfy the predicate.
func (s *tableSet) estimateBytes(predicate entryPredicate) (int64, error) {
	tables := slices.Concat(s.levels...)
	stride := totalBytes(tables)/sampleBlocks + 1
	var sum float64
	for _, h := range tables {
		err := catchFaults(h.path, func() error {
			share, err := h.sampleFraction(int(h.t.Size()/stride)+1, predicate)
			sum += share * float64(h.t.Size())
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	return int64(sum), nil
}

// sampleFraction estimates the fraction of the table's bytes that belong to entries matching
// predicate. It samples approximately the given number of blocks.
func (h *tableHandle) sampleFraction(blocks int, predicate entryPredicate) (fraction float64, err error) {
	it := h.t.NewIterator(table.NOCACHE)
	defer it.Close()
	starts := h.t.KeySplits(blocks, nil)
	for _, start := range starts {
		var all, passed int
		it.Seek([]byte(start))
		for i := 0; i < sampleEntries && it.Valid(); i++ {
			size := len(it.Key()) + len(it.Value().Value)
			all += size
			if it.Value().Meta&bitDelete == 0 {
				ok, err := predicate(y.ParseKey(it.Key()), y.ParseTs(it.Key()))
				if err != nil {
					return 0, err
				}
				if ok {
					passed += size
				}
			}
			it.Next()
		}
		fraction += float64(passed) / float64(max(all, 1)) / float64(len(starts))
	}
	return fraction, nil
}

// isDroppable reports whether merging all tables of s would drop the given version of key. A
// version is dropped if the tables contain a newer version that the set's versionHold transaction
// can see.
func (s *tableSet) isDroppable(key []byte, version uint64) (bool, error) {
	limit := s.maxVersion
	if s.hold != nil {
		limit = s.hold.txn.ReadTs()
	}
	newer, err := s.newestVersion(key, version, limit)
	return newer.ts > 0, err
}

// nextMerge predicts which tables Badger's Flatten method will compact next. The result includes
// all tables of level 0 or, if level 0 is empty, the oldest table of the first nonempty level. In
// both cases, it also includes the overlapping tables of the next level.
func (s *tableSet) nextMerge(baseLevel int) *tableSet {
	merge := &tableSet{levels: make([][]*tableHandle, 2), maxVersion: s.maxVersion, hold: s.hold}
	first := slices.IndexFunc(s.levels, func(tables []*tableHandle) bool { return len(tables) > 0 })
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
		top, next = []*tableHandle{oldest}, first+1
	}
	merge.levels[0] = top
	if next >= len(s.levels) {
		return merge
	}
	for _, h := range s.levels[next] {
		startsBefore := func(t *tableHandle) bool { return compareKeys(t.t.Smallest(), h.t.Biggest()) <= 0 }
		endsAfter := func(t *tableHandle) bool { return compareKeys(t.t.Biggest(), h.t.Smallest()) >= 0 }
		if slices.ContainsFunc(top, startsBefore) && slices.ContainsFunc(top, endsAfter) {
			merge.levels[1] = append(merge.levels[1], h)
		}
	}
	return merge
}

// compareKeys compares two table keys, ignoring their versions.
func compareKeys(a, b []byte) int { return bytes.Compare(y.ParseKey(a), y.ParseKey(b)) }

// mergedBytes estimates the output size of compacting all tables of s.
func (s *tableSet) mergedBytes() (int64, error) {
	dropped, err := s.estimateBytes(s.isDroppable)
	return totalBytes(slices.Concat(s.levels...)) - dropped, err
}
