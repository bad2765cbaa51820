package kv

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// Every truncation, flipped byte and zeroed range must leave either all tables in use, or an error.
func TestDamagedManifestNeverDropsTables(t *testing.T) {
	t.Parallel()
	dir, _ := createLevel0Dir(t)
	path := filepath.Join(dir, badger.ManifestFilename)
	replaced, err := os.ReadFile(path)
	must(t, err)
	appended := slices.Concat([]byte(manifestHeader), make([]byte, changeHeaderLen), manifestRecord(t, 1), manifestRecord(t, 2), manifestRecord(t, 3))
	for _, whole := range [][]byte{replaced, appended} {
		for n := range whole {
			flipped, zeroed := slices.Clone(whole), slices.Clone(whole)
			flipped[n] ^= 0x10
			clear(zeroed[n:min(n+2*changeHeaderLen, len(whole))])
			for _, b := range [][]byte{whole[:n], flipped, zeroed} {
				must(t, os.WriteFile(path, b, 0o600))
				if RemoveUnusedTables(dir) {
					t.Fatalf("tables were removed because of the manifest %x", b)
				}
			}
		}
	}
	must(t, os.Remove(path))
	if _, err := Open(t.Context(), Config{Options: manualOptions(dir)}); !isCorruption(err) || len(tablePaths(t, dir)) != 3 {
		t.Errorf("Open without a manifest = %v, and left %v", err, tablePaths(t, dir))
	}
}

// Releases up to 0.4.0 let Badger append to the manifest, also after a downgrade.
func TestTableOfTornManifestRecordIsAdopted(t *testing.T) {
	t.Parallel()
	dir, m := createLevel0Dir(t)
	db, err := badger.Open(manualOptions(dir))
	must(t, err)
	m[string(testKey(1))] = "new"
	must(t, errors.Join(db.Update(func(txn *badger.Txn) error { return txn.Set(testKey(1), []byte("new")) }), db.Close()))
	path := filepath.Join(dir, badger.ManifestFilename)
	info, err := os.Stat(path)
	must(t, err)
	must(t, os.Truncate(path, info.Size()-1))
	must(t, m.check(t, openDB(t, dir)))
}

func TestRestoreManifestRewritesDamagedFile(t *testing.T) {
	t.Parallel()
	dir, _ := createLevel0Dir(t)
	d := openDBWithOptions(t, manualOptions(dir))
	flipByte(t, filepath.Join(dir, badger.ManifestFilename), 20)
	must(t, d.RestoreManifest())
	if ids, err := ListTables(dir); len(ids) != 3 {
		t.Errorf("the manifest lists %v, %v", ids, err)
	}
}

func TestCloseLeavesReplacementDirectoryAlone(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	other, m := createLevel0Dir(t)
	d := openDB(t, dir)
	must(t, errors.Join(os.Rename(dir, dir+".old"), os.Rename(other, dir)))
	if d.Close() == nil {
		t.Error("Close succeeded")
	}
	must(t, m.check(t, openDB(t, dir)))
}

func FuzzDecodeManifest(f *testing.F) {
	seed, err := encodeManifest(map[uint64]int{1: 0, 300: 6})
	must(f, err)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeManifest(b)
		if err != nil {
			return
		}
		b, err = encodeManifest(m.levels)
		must(t, err)
		if again, err := decodeManifest(b); !again.complete || !maps.Equal(again.levels, m.levels) {
			t.Errorf("%v became %v, %v", m, again, err)
		}
	})
}
