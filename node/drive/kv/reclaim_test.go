package kv

import (
	"errors"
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
