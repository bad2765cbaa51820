package kv

import (
	"bytes"
	"sort"

	"github.com/dgraph-io/badger/v4/y"
)

// tableSet is a snapshot of Badger's tables. Level 0 tables may overlap and are in no particular
// order. The tables of each other level are sorted and do not overlap.
type tableSet struct {
	levels [][]*tableHandle
	refs   int // guarded by DB.mu; the current set has one extra reference

	// maxVersion is the version up to which the tables contain every transaction. The set's
	// versionHold keeps Badger from dropping newer versions.
	maxVersion uint64
	hold       *versionHold
}

// newestVersion returns the newest version of key in the range (floor, readTs], or the zero value
// if the tables hold none.
func (s *tableSet) newestVersion(key []byte, floor, readTs uint64) (newest keyVersion, err error) {
	if len(s.levels) == 0 {
		return keyVersion{}, nil
	}
	full, hash := y.KeyWithTs(key, readTs), y.Hash(key)
	newest.ts = floor
	searchTable := func(h *tableHandle) error {
		if h.t.MaxVersion() <= newest.ts {
			return nil
		}
		v, err := h.newestVersion(full, hash)
		if err == nil && v.ts > newest.ts {
			newest = v
		}
		return err
	}
	for level, tables := range s.levels {
		if level > 0 {
			n := sort.Search(len(tables), func(i int) bool { return y.CompareKeys(tables[i].t.Biggest(), full) >= 0 })
			tables = tables[n:min(n+1, len(tables))]
		}
		for _, h := range tables {
			if err := searchTable(h); err != nil {
				return keyVersion{}, err
			}
		}
	}
	if newest.ts == floor {
		return keyVersion{}, nil
	}
	return newest, nil
}

// tablesWithPrefix returns the tables that may contain keys with the given prefix.
func tablesWithPrefix(prefix []byte, tables []*tableHandle) (matching []*tableHandle) {
	for _, h := range tables {
		if comparePrefix(y.ParseKey(h.t.Biggest()), prefix) >= 0 && comparePrefix(y.ParseKey(h.t.Smallest()), prefix) <= 0 {
			matching = append(matching, h)
		}
	}
	return matching
}

// comparePrefix returns 0 if key starts with prefix, -1 if it sorts before all keys with that
// prefix, and +1 if it sorts after them.
func comparePrefix(key, prefix []byte) int {
	return bytes.Compare(key[:min(len(key), len(prefix))], prefix)
}

// PrefixBytes returns bounds of the size of the tables that hold the keys with a prefix. The lower
// bound counts only the largest level, because the other levels may hold older versions of its keys.
// It omits keys that are still in a memtable.
func (d *DB) PrefixBytes(prefix []byte) (low, high int64) {
	s := d.acquireTableSet()
	defer d.releaseTableSet(s)
	for level, tables := range s.levels {
		if level > 0 {
			from := sort.Search(len(tables), func(i int) bool { return comparePrefix(y.ParseKey(tables[i].t.Biggest()), prefix) >= 0 })
			to := sort.Search(len(tables), func(i int) bool { return comparePrefix(y.ParseKey(tables[i].t.Smallest()), prefix) > 0 })
			tables = tables[from:max(from, to)]
		}
		var exclusive int64
		for _, h := range tablesWithPrefix(prefix, tables) {
			high += h.t.Size()
			if level > 0 && bytes.HasPrefix(h.t.Smallest(), prefix) && bytes.HasPrefix(h.t.Biggest(), prefix) {
				exclusive += h.t.Size()
			}
		}
		low = max(low, exclusive)
	}
	return low, high
}
