package drive

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
)

// Badger's table buffers dominate a server's memory use under small writes. The test measures
// process-wide allocations, so it cannot run in parallel.
func TestMemtableFlushMemoryUse(t *testing.T) {
	slowtest.Integration(t)
	const manifest = 300 // size of a record excluding its inline data
	for _, size := range []int{manifest, 4<<10 + manifest, 8<<10 + manifest} {
		db, err := badger.Open(badgerOptions(vfstest.MemoryDir(t), id.Drive{}, defaultMemTable).WithLogger(nil))
		if err != nil {
			t.Fatal(err)
		}
		batch, value := db.NewWriteBatch(), make([]byte, size)
		for n := range defaultMemTable * 9 / 10 / (size + 100) {
			if err := batch.Set(fmt.Appendf(nil, "%040d", n), value); err != nil {
				t.Fatal(err)
			}
		}
		if err := batch.Flush(); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if err := db.Close(); err != nil { // writes the table
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; took < defaultMemTable/2 || took > 2*defaultMemTable {
			t.Errorf("a table of %d MiB with records of %d bytes took %d MiB", defaultMemTable>>20, size, took>>20)
		}
	}
}
