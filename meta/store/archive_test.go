package store_test

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"holdfast/meta/raftstate"
	"holdfast/meta/store"
)

// writeRandomDatabase writes and deletes random keys in several tables, and returns the database's
// directory and content.
func writeRandomDatabase(t *testing.T) (string, map[string][]byte) {
	dir, want, rng := t.TempDir(), map[string][]byte{}, rand.New(rand.NewPCG(1, 2))
	for round := range 3 {
		d := openDrive(t, dir)
		update(t, store.New(d.KV(), d.FlushedVersion), func(txn raftstate.Txn) (err error) {
			for range 300 {
				key := fmt.Sprint("g", rng.IntN(300))
				if delete(want, key); rng.IntN(3) == 0 {
					err = cmp.Or(err, txn.Delete([]byte(key)))
					continue
				}
				want[key] = bytes.Repeat([]byte(fmt.Sprint(key, "/", round)), 50)
				err = cmp.Or(err, txn.Set([]byte(key), want[key]))
			}
			want["glarge"] = bytes.Repeat([]byte{byte(round), 1, 2, 3, 4}, 200_000)
			return cmp.Or(err, txn.Set([]byte("glarge"), want["glarge"]))
		})
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "badger"), want
}

func readDatabase(t *testing.T, dir string) (map[string][]byte, error) {
	txn, err := store.Archive{}.OpenDatabase(t.Context(), dir)
	if err != nil {
		return nil, err
	}
	defer txn.Discard()
	got, it := map[string][]byte{}, txn.Iterate([]byte("g"))
	defer it.Close()
	for it.Seek([]byte("g")); it.Valid(); it.Next() {
		value, err := it.Value()
		if err != nil {
			return nil, err
		}
		got[string(it.Key())] = bytes.Clone(value)
	}
	return got, txn.Err()
}

func TestSetAsideDatabaseIsReadCompletelyOrNotAtAll(t *testing.T) {
	dir, want := writeRandomDatabase(t)
	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	last, marker := tables[len(tables)-1], filepath.Join(dir, "DAMAGED")
	for reason, usable := range map[string]bool{
		"kv: " + last + ": unreadable block":                                    true,
		"kv: /d/badger/000999.sst: unreadable block":                            false,
		"kv: table count mismatch in /d: compactions wrote 8, manifest lists 7": false,
		"kv: compaction input table is corrupt":                                 false,
	} {
		os.WriteFile(marker, []byte(reason), 0o600)
		if got, err := readDatabase(t, dir); usable != (err == nil) || usable && !maps.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("marker %q: read %d of %d keys, error %v", reason, len(got), len(want), err)
		}
	}
	os.Remove(marker)
	intact, _ := os.ReadFile(last)
	for _, offset := range []int{10, 20_000, 40_000, len(intact) / 2, len(intact) - 30} {
		damaged := bytes.Clone(intact)
		damaged[offset] ^= 1
		os.WriteFile(last, damaged, 0o600)
		if _, err := readDatabase(t, dir); err == nil {
			t.Errorf("a flipped bit at offset %d was not detected", offset)
		}
		if after, _ := os.ReadFile(last); !bytes.Equal(after, damaged) {
			t.Error("the table was modified")
		}
	}
	os.Remove(last)
	if _, err := readDatabase(t, dir); err == nil {
		t.Error("a missing table was not detected")
	}
}
