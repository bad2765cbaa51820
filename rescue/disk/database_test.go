package disk

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"pgregory.net/rapid"

	"holdfast/internal/id"
	"holdfast/internal/vfs"
	"holdfast/meta/backup"
)

const (
	sectorSize   = 4096
	rowsPerChunk = 10
)

func testRows(n int) (rows []row) {
	for i := range n {
		rows = append(rows, row{key: fmt.Appendf(nil, "key%04d", i), value: bytes.Repeat([]byte{byte(i)}, 400), version: 1})
	}
	return rows
}

// encodeTable builds a table with Badger.
func encodeTable(rows []row) []byte {
	b := table.NewTableBuilder(table.Options{BlockSize: sectorSize, TableSize: 4096, BloomFalsePositive: 0.01})
	defer b.Close()
	for _, r := range rows {
		value := y.ValueStruct{Value: r.value}
		if r.deleted {
			value.Meta = deletedFlag
		}
		b.Add(y.KeyWithTs(r.key, r.version), value, 0)
	}
	return b.Finish()
}

func encodeBackup(rows []row) []byte {
	var file bytes.Buffer
	backup.Encode(&file, backup.Header{}, func() (chunk []byte, err error) {
		if len(rows) == 0 {
			return nil, io.EOF
		}
		for _, r := range rows[:rowsPerChunk] {
			chunk = binary.LittleEndian.AppendUint32(chunk, uint32(len(r.key)))
			chunk = slices.Concat(binary.LittleEndian.AppendUint32(chunk, uint32(len(r.value))), r.key, r.value)
		}
		rows = rows[rowsPerChunk:]
		return chunk, nil
	})
	return file.Bytes()
}

func readTable(db *database) { db.setFiles([]*sortedFile{db.openTable(db.path)}) }

func readBackup(db *database) {
	if r, err := openBackup(db, id.Cluster{}); err == nil {
		r.records()
	}
}

func TestScanReturnsNewestVersionsOfAllTables(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		db, want, version := &database{fs: vfs.OS{}}, map[string]byte{}, uint64(0)
		var files []*sortedFile
		for n := range rapid.IntRange(1, 4).Draw(t, "tables") {
			var rows []row
			for _, key := range rapid.SliceOfN(rapid.StringMatching(`[abc]{1,3}`), 1, 30).Draw(t, "keys") {
				version++
				r := row{key: []byte(key), value: bytes.Repeat([]byte{byte(version)}, 1500), version: version, deleted: rapid.Bool().Draw(t, "deleted")}
				if rows, want[key] = slices.Insert(rows, 0, r), r.value[0]; r.deleted {
					delete(want, key)
				}
			}
			slices.SortStableFunc(rows, func(a, b row) int { return bytes.Compare(a.key, b.key) })
			path := table.NewFilename(uint64(n), dir)
			os.Remove(path)
			os.WriteFile(path, encodeTable(rows), 0o600)
			files = append(files, db.openTable(path))
		}
		db.setFiles(files)
		prefix := []byte(rapid.StringMatching(`[abc]{0,2}`).Draw(t, "prefix"))
		maps.DeleteFunc(want, func(key string, _ byte) bool { return !bytes.HasPrefix([]byte(key), prefix) })
		same := func(r row, key string) bool { return string(r.key) == key && r.value[0] == want[key] }
		if got := slices.Collect(db.scan(prefix)); !slices.EqualFunc(got, slices.Sorted(maps.Keys(want)), same) || db.damage() != nil {
			t.Fatalf("got %d rows, want %v; damage: %v", len(got), want, db.damage())
		}
	})
}

// The bad sector takes every position, including the index of the table.
func TestBadSectorCostsOnlyItsBlocks(t *testing.T) {
	rows := testRows(20 * rowsPerChunk)
	for name, c := range map[string]struct {
		file  []byte
		read  func(*database)
		first int // a backup is unusable without its header
	}{"table": {encodeTable(rows), readTable, 0}, "backup": {encodeBackup(rows), readBackup, sectorSize}} {
		for bad := c.first; bad < len(c.file); bad += sectorSize {
			for _, unreadable := range []bool{true, false} {
				db := &database{path: filepath.Join(t.TempDir(), name), fs: vfs.NewFaulty(vfs.OS{}, func(call vfs.Call) vfs.Fault {
					if unreadable && call.Op == vfs.OpRead && int(call.Off) < bad+sectorSize && int(call.Off)+call.Len > bad {
						return vfs.Fault{Err: syscall.EIO}
					}
					return vfs.Fault{}
				})}
				file := bytes.Clone(c.file)
				copy(file[bad:], bytes.Repeat([]byte{0xEE}, sectorSize))
				os.WriteFile(db.path, file, 0o600)
				c.read(db)
				found := 0
				for r := range db.scan(nil) {
					if want := rows[r.value[0]]; !bytes.Equal(r.key, want.key) || !bytes.Equal(r.value, want.value) {
						t.Fatalf("%s, offset %d: row %q is wrong", name, bad, r.key)
					}
					found++
				}
				if found < len(rows)-3*rowsPerChunk || db.damage() == nil {
					t.Errorf("%s, offset %d, unreadable %v: %d of %d rows; damage: %v", name, bad, unreadable, found, len(rows), db.damage())
				}
			}
		}
	}
}

func FuzzSortedFile(f *testing.F) {
	f.Add(encodeTable(testRows(rowsPerChunk)))
	f.Add(encodeBackup(testRows(rowsPerChunk)))
	path := filepath.Join(f.TempDir(), "file")
	f.Fuzz(func(t *testing.T, file []byte) {
		os.WriteFile(path, file, 0o600)
		for _, read := range []func(*database){readTable, readBackup} {
			db := &database{fs: vfs.OS{}, path: path}
			read(db)
			for r := range db.scan(nil) {
				if value, err := db.get(r.key); err != nil || !bytes.Equal(value, r.value) {
					t.Fatalf("scan and get differ for %q: %v", r.key, err)
				}
			}
		}
	})
}
