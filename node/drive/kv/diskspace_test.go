package kv

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// Compactions run even when commits have stopped, and writing a table without space would kill the
// process.
func TestCompactionsWaitForSpace(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	full.Store(true)
	asked := make(chan struct{}, 1)
	log := NewCompactions(nopLogger{}, func(int64) error {
		if !full.Load() {
			return nil
		}
		select {
		case asked <- struct{}{}:
		default:
		}
		return errors.New("full")
	}, nil)
	o := smallTableOptions(t.TempDir())
	d := openDBWithConfig(t, Config{Options: o, Compactions: log})
	for n := range 200 { // 10 MB: enough tables for a compaction, and too few to stall
		mustUpdate(t, d, func(txn *Txn) error { return txn.Set(testKey(n), make([]byte, 50<<10)) })
	}
	merged := func() bool {
		return slices.ContainsFunc(d.tableLayout(), func(p tableLevel) bool { return p.level > 0 })
	}
	select {
	case <-asked:
	case <-time.After(time.Minute):
		t.Fatal("no compaction checked for space")
	}
	time.Sleep(3 * spacePollInterval) // long enough for the compaction to have finished
	if merged() {
		t.Error("a table was written without free space")
	}
	full.Store(false)
	for end := time.Now().Add(time.Minute); !merged(); time.Sleep(spacePollInterval / 10) {
		if time.Now().After(end) {
			t.Fatal("the compaction did not resume after space was freed")
		}
	}
}
