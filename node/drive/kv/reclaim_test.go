package kv

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// The table that rewriteLastLevel creates forces a merge of the whole level, which would then block
// all other compactions while it waits for space.
func TestRewriteLastLevelWritesNothingUnlessResultFits(t *testing.T) {
	t.Parallel()
	const liveBytes, valueBytes = 3 << 20, 50 << 10
	dir := t.TempDir()
	d := openDB(t, dir)
	for n := range liveBytes / valueBytes {
		mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(n), make([]byte, valueBytes)) })
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	o := smallTableOptions(dir)
	var spare atomic.Int64
	attempted := errors.New("a commit was attempted")
	d = openDBWithConfig(t, Config{
		Options:    o.WithLogger(nopLogger{}),
		SpareSpace: func() (int64, bool) { return spare.Load(), true },
		CheckSpace: func() error { return attempted },
	})

	spare.Store(2*o.MemTableSize + liveBytes/2) // enough for the flush, but not for the merge
	if err := d.rewriteLastLevel(); err == nil || !strings.Contains(err.Error(), "delete objects") {
		t.Errorf("with %d bytes to spare: %v, want an error about space", spare.Load(), err)
	}
	spare.Store(2*o.MemTableSize + 2*liveBytes)
	if err := d.rewriteLastLevel(); !errors.Is(err, attempted) {
		t.Errorf("with %d bytes to spare: %v, want a commit", spare.Load(), err)
	}
}

func TestPrefixBytesBoundsTheLiveData(t *testing.T) {
	t.Parallel()
	const liveBytes, valueBytes = 4 << 20, 16 << 10
	dir := t.TempDir()
	d := openDB(t, dir)
	for n := range 3 * liveBytes / valueBytes {
		mustUpdate(t, d, func(txn *Txn) error { return txn.Set(fmt.Appendf(nil, "%d/%05d", n%3, n), make([]byte, valueBytes)) })
	}
	must(t, d.Close())
	d = openDBWithOptions(t, manualOptions(dir))
	must(t, d.flattenWhile(d.Err))
	must(t, d.Close())
	d = openDB(t, dir)
	if low, high := d.PrefixBytes([]byte("1/")); low == 0 || low > liveBytes*11/10 || high < liveBytes {
		t.Errorf("bounds %d and %d for %d bytes", low, high, liveBytes)
	}
	if low, high := d.PrefixBytes([]byte("3/")); low+high != 0 {
		t.Errorf("bounds %d and %d for an unused prefix", low, high)
	}
}
