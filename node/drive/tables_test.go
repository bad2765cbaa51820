package drive

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/vfstest"
)

func TestEveryFlippedTableByteIsDetected(t *testing.T) {
	t.Parallel()
	dir := vfstest.MemoryDir(t)
	db, err := badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithCompression(0))
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(txn *badger.Txn) error {
		for i := range 6 {
			if err := txn.Set(fmt.Appendf(nil, "key %d", i), make([]byte, 10*i)); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = db.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	names, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(names) != 1 {
		t.Fatalf("%d tables, error %v", len(names), err)
	}
	whole, err := os.ReadFile(names[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := verifyTables(t.Context(), dir, math.MaxInt64, nil); err != nil {
		t.Fatalf("intact table: %v", err)
	}
	for i := range whole {
		bad := append([]byte(nil), whole...)
		bad[i] ^= 0x10
		if err := os.WriteFile(names[0], bad, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := verifyTables(t.Context(), dir, math.MaxInt64, nil); !kind.Is(err, kind.Corrupt) {
			t.Errorf("byte %d of %d flipped: %v", i, len(whole), err)
		}
	}
}

// A partial table exists while it is being written and after a power failure. Treating it as
// corruption would discard a healthy database.
func TestPartiallyWrittenTableIsNotCorruption(t *testing.T) {
	t.Parallel()
	cfg := testConfig(vfstest.MemoryDir(t))
	d := open(t, cfg)
	s := testSpec(1, 4096, 8000)
	put(t, d, s, content(s, 1))
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	half := filepath.Join(cfg.Path, badgerName, "000999.sst")
	if err := os.WriteFile(half, make([]byte, 5000), 0o600); err != nil {
		t.Fatal(err)
	}
	d = open(t, cfg)
	defer d.Close()
	if moved, _ := filepath.Glob(filepath.Join(cfg.Path, "*.damaged")); len(moved) > 0 {
		t.Errorf("the database was replaced: %v", moved)
	}
	if err := os.WriteFile(half, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := d.VerifyTables(t.Context()); err != nil {
		t.Error(err)
	}
	if _, err := tryRead(d, s); err != nil {
		t.Error(err)
	}
}
