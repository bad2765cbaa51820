package disk

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"holdfast/internal/vfs"
)

const (
	databaseDirName      = "badger"
	corruptionMarkerName = "DAMAGED" // created in the database directory when a server detects corruption
)

// openTables verifies the tables of the Badger database in dir, and returns their intact blocks.
//
// Badger cannot be used for this. It maps the tables into memory, so a bad sector raises SIGBUS, and
// it abandons a table at the first damaged block.
func openTables(fsys vfs.FS, dir string) *database {
	db := &database{fs: fsys, path: dir}
	entries, err := fsys.ReadDir(dir)
	db.recordDamage(dir, err)
	db.recordDamage(dir, checkCorruptionMarker(fsys, dir))
	manifest, err := readManifest(dir)
	db.recordDamage(dir, err)
	var files []*sortedFile
	for number := range manifest.Tables {
		files = append(files, db.openTable(table.NewFilename(number, dir)))
	}
	// Tables that the manifest does not list, such as the inputs of a failed compaction, may hold
	// the missing rows.
	for _, entry := range entries {
		number, isTable := table.ParseFileID(entry.Name())
		if _, listed := manifest.Tables[number]; isTable && !listed && db.damage() != nil {
			files = append(files, db.openTable(filepath.Join(dir, entry.Name())))
		}
	}
	db.setFiles(files)
	return db
}

func readManifest(dir string) (badger.Manifest, error) {
	f, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if err != nil {
		return badger.Manifest{}, err
	}
	defer f.Close()
	manifest, _, err := badger.ReplayManifestFile(f, 0, badger.Options{})
	return manifest, err
}

// checkCorruptionMarker returns an error if a server has marked the database as corrupt.
func checkCorruptionMarker(fsys vfs.FS, dir string) error {
	reason, err := readFile(fsys, filepath.Join(dir, corruptionMarkerName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return cmp.Or(err, fmt.Errorf("the database is marked as corrupt: %s", bytes.TrimSpace(reason)))
}

// openTable reads an entire table to find its intact blocks.
func (db *database) openTable(path string) *sortedFile {
	f := &sortedFile{path: path, decode: func(data []byte, _ block) ([]row, error) { return decodeTableBlock(data) }}
	data, readErr := readFile(db.fs, path)
	all, indexSize, damage := decodeTableIndex(data, int64(len(data)))
	if damage != nil {
		all = findTableBlocks(data)
	}
	var intact []block
	for _, b := range all {
		rows, err := decodeTableBlock(data[b.offset:][:b.length])
		if err != nil || bytes.Compare(rows[0].key, f.lastKey) < 0 {
			damage = fmt.Errorf("the block at offset %d is damaged", b.offset)
			continue
		}
		b.firstKey, f.lastKey = bytes.Clone(rows[0].key), bytes.Clone(rows[len(rows)-1].key)
		intact = append(intact, b)
		f.firstKey = intact[0].firstKey
	}
	if damage = cmp.Or(readErr, damage); damage != nil {
		db.recordDamage(path, damage)
		f.blocks = func() ([]block, error) { return intact, nil }
	} else {
		// Read the index again on demand, because the indexes of all drives may not fit in memory.
		size := int64(len(data))
		f.blocks = func() ([]block, error) {
			tail, readErr := readRange(db.fs, path, size-int64(indexSize), indexSize)
			all, _, err := decodeTableIndex(tail, size)
			return all, cmp.Or(readErr, err)
		}
	}
	return f
}
