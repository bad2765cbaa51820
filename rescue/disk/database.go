package disk

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"holdfast/internal/vfs"
)

// row is one version of a key.
type row struct {
	key, value []byte
	version    uint64
	deleted    bool
	split      bool // the value is stored in pieces
}

// block locates a sequence of rows that has a checksum.
type block struct {
	firstKey []byte
	offset   int64
	length   int
	checksum uint64 // used only for backups; a table stores the checksum in the block
}

// sortedFile is a table or a backup. Its rows are sorted by key, and then by descending version.
type sortedFile struct {
	path              string
	firstKey, lastKey []byte
	// blocks omits the blocks that were damaged when the file was opened.
	blocks func() ([]block, error)
	decode func(data []byte, b block) ([]row, error)
}

// database is a read-only view of the intact blocks of a set of files. It is safe for concurrent use.
type database struct {
	fs   vfs.FS
	path string
	// runs partitions the files. The files of a run are sorted and do not overlap.
	runs        [][]*sortedFile
	firstDamage atomic.Pointer[error]
	indexCache  cache[*sortedFile, []block]
	blockCache  cache[blockID, []row]
}

type blockID struct {
	file   *sortedFile
	offset int64
}

// maxCacheEntries limits each cache of a database. Most lookups are in key order, so a few entries
// per run are enough.
const maxCacheEntries = 64

// cache holds recently loaded values, and is emptied when it is full.
type cache[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]V
}

// get returns an error only if it calls load. It also caches the value of a failed load, because a
// disk can take seconds to fail each read.
func (c *cache[K, V]) get(key K, load func() (V, error)) (value V, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if value, ok := c.values[key]; ok {
		return value, nil
	}
	if c.values == nil || len(c.values) == maxCacheEntries {
		c.values = make(map[K]V, maxCacheEntries)
	}
	c.values[key], err = load()
	return c.values[key], err
}

func (db *database) readBlock(f *sortedFile, b block) ([]row, error) {
	return db.blockCache.get(blockID{f, b.offset}, func() ([]row, error) {
		data, err := readRange(db.fs, f.path, b.offset, b.length)
		if err != nil {
			return nil, err
		}
		return f.decode(data, b)
	})
}

// recordDamage records that rows may be missing. It does nothing if err is nil.
func (db *database) recordDamage(path string, err error) {
	if err != nil {
		db.firstDamage.CompareAndSwap(nil, new(fmt.Errorf("%s: %w", path, err)))
	}
}

// damage returns the first error that was recorded so far.
func (db *database) damage() error {
	if err := db.firstDamage.Load(); err != nil {
		return *err
	}
	return nil
}

func (db *database) setFiles(files []*sortedFile) {
	files = slices.DeleteFunc(files, func(f *sortedFile) bool { return f.lastKey == nil })
	slices.SortFunc(files, func(a, b *sortedFile) int { return bytes.Compare(a.firstKey, b.firstKey) })
	for _, f := range files {
		i := slices.IndexFunc(db.runs, func(run []*sortedFile) bool { return bytes.Compare(run[len(run)-1].lastKey, f.firstKey) < 0 })
		if i < 0 {
			i, db.runs = len(db.runs), append(db.runs, nil)
		}
		db.runs[i] = append(db.runs[i], f)
	}
}

// cursor reads those rows of a run that are at or after from, and start with prefix.
type cursor struct {
	db           *database
	prefix, from []byte
	file         *sortedFile
	// The files, blocks of the current file, and rows of the current block that are still to be read.
	files  []*sortedFile
	blocks []block
	rows   []row
}

func (c *cursor) isPastEnd(key []byte) bool {
	return bytes.Compare(key, c.prefix) > 0 && !bytes.HasPrefix(key, c.prefix)
}

// peek returns the current row, or nil at the end.
func (c *cursor) peek() *row {
	for len(c.rows) == 0 {
		var err error
		switch {
		case len(c.blocks) > 0 && !c.isPastEnd(c.blocks[0].firstKey):
			c.rows, err = c.db.readBlock(c.file, c.blocks[0])
			c.blocks, c.rows = c.blocks[1:], c.rows[c.search(len(c.rows), func(i int) []byte { return c.rows[i].key }):]
		case len(c.files) > 0 && !c.isPastEnd(c.files[0].firstKey):
			c.file, c.files = c.files[0], c.files[1:]
			c.blocks, err = c.db.indexCache.get(c.file, c.file.blocks)
			c.blocks = c.blocks[max(0, c.search(len(c.blocks), func(i int) []byte { return c.blocks[i].firstKey })-1):]
		default:
			return nil
		}
		c.db.recordDamage(c.file.path, err)
	}
	if c.isPastEnd(c.rows[0].key) {
		return nil
	}
	return &c.rows[0]
}

// search returns the position of the first of n sorted keys that is at or after c.from.
func (c *cursor) search(n int, key func(int) []byte) int {
	return sort.Search(n, func(i int) bool { return bytes.Compare(key(i), c.from) >= 0 })
}

// scan returns the newest version of each undeleted key that starts with prefix, in order.
func (db *database) scan(prefix []byte) iter.Seq[row] { return db.scanFrom(prefix, prefix) }

// scanFrom is like scan, but skips the keys before from.
func (db *database) scanFrom(prefix, from []byte) iter.Seq[row] {
	return func(yield func(row) bool) {
		var cursors []*cursor
		for _, run := range db.runs {
			c := &cursor{db: db, prefix: prefix, from: from}
			c.files = run[c.search(len(run), func(i int) []byte { return run[i].lastKey }):]
			cursors = append(cursors, c)
		}
		for previous := []byte(nil); ; {
			if cursors = slices.DeleteFunc(cursors, func(c *cursor) bool { return c.peek() == nil }); len(cursors) == 0 {
				return
			}
			c := slices.MinFunc(cursors, func(a, b *cursor) int {
				return cmp.Or(bytes.Compare(a.rows[0].key, b.rows[0].key), cmp.Compare(b.rows[0].version, a.rows[0].version))
			})
			r := c.rows[0]
			if !r.deleted && !bytes.Equal(r.key, previous) && !yield(r) {
				return
			}
			c.rows, previous = c.rows[1:], r.key
		}
	}
}

// first returns the first row of scanFrom, or a row without a key if there is none.
func (db *database) first(prefix, from []byte) row {
	for r := range db.scanFrom(prefix, from) {
		return r
	}
	return row{}
}

// get returns the value for key, or nil if the key does not exist.
func (db *database) get(key []byte) ([]byte, error) {
	if r := db.first(key, key); bytes.Equal(r.key, key) {
		return db.readValue(r)
	}
	return nil, nil
}

// readValue returns the value of r, reassembling it if it was stored in pieces.
func (db *database) readValue(r row) ([]byte, error) {
	if !r.split {
		return r.value, nil
	}
	if len(r.value) != 4 {
		return nil, errors.New("corrupt header in a split database value")
	}
	var whole []byte
	for n := uint16(0); len(whole) < int(binary.LittleEndian.Uint32(r.value)); n++ {
		piece, err := db.get(binary.BigEndian.AppendUint16(append([]byte(piecePrefix), r.key...), n))
		if err != nil || len(piece) == 0 {
			return nil, errors.Join(errors.New("missing or corrupt chunk in a split database value"), err)
		}
		whole = append(whole, piece...)
	}
	return whole, nil
}
