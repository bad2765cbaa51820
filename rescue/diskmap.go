package rescue

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"
)

// scratchSpace holds the temporary files of several diskMaps and queues, and their first error. After an error
// the maps may lack entries, so the caller must check err before it acts on a lookup.
type scratchSpace struct {
	dir string

	mu       sync.Mutex
	files    []*os.File
	firstErr error
}

// newFile returns an empty file without a name, which disappears even if the process is killed.
func (s *scratchSpace) newFile() (*os.File, error) {
	f, err := os.CreateTemp(s.dir, "index-")
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files = append(s.files, f)
	return f, os.Remove(f.Name())
}

func (s *scratchSpace) recordError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && s.firstErr == nil {
		s.firstErr = fmt.Errorf("cannot use a temporary index in %s: %w", s.dir, err)
	}
}

func (s *scratchSpace) err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.firstErr
}

// close releases the files, and returns the first error of any map.
func (s *scratchSpace) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.firstErr
	for _, f := range s.files {
		err = errors.Join(err, f.Close())
	}
	s.files = nil
	return err
}

// A diskMap's table consists of pages of slots. A slot holds a key, a length byte, and either the
// value or its position in the value file. A length of zero marks a free slot.
const (
	mapPageSize    = 4096
	mapSlotSize    = 32
	mapKeySize     = 16
	maxInlineValue = mapSlotSize - mapKeySize - 1
	externalValue  = 0xff // in the length byte
)

// diskMap is a hash table in temporary files, so that the memory of a rescue does not depend on the
// number of versions. A lookup reads one page. Values are stored as JSON. It is safe for concurrent use.
type diskMap[V any] struct {
	space *scratchSpace
	seed  maphash.Seed // random, because clients choose the keys and could otherwise fill one page

	mu         sync.Mutex
	table      *os.File // nil while the map is empty
	depth      uint     // the table has 1<<depth pages
	values     *os.File // nil until a value does not fit into its slot
	valueBytes int64
	page       [mapPageSize]byte
}

func newDiskMap[V any](space *scratchSpace) *diskMap[V] {
	return &diskMap[V]{space: space, seed: maphash.MakeSeed()}
}

// newHashSet returns a function that adds a hash to a set, and reports whether it is new. The set is
// stored in space, or in memory if space is nil.
func newHashSet(space *scratchSpace) (add func(xxh3.Uint128) bool) {
	if space != nil {
		m := newDiskMap[bool](space)
		return func(hash xxh3.Uint128) bool { return m.set(hash, true) }
	}
	m := map[xxh3.Uint128]struct{}{}
	return func(hash xxh3.Uint128) bool {
		_, known := m[hash]
		m[hash] = struct{}{}
		return !known
	}
}

// get returns the value for key, or the zero value.
func (m *diskMap[V]) get(key xxh3.Uint128) V {
	value, _ := m.lookup(key)
	return value
}

// lookup returns the value for key, and reports whether it exists.
func (m *diskMap[V]) lookup(key xxh3.Uint128) (value V, found bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return value, false
	}
	slot, _, err := m.findSlot(key.Bytes())
	if found = slot != nil && slot[mapKeySize] != 0; found {
		err = m.decode(slot[mapKeySize:], &value)
	}
	m.space.recordError(err)
	return value, found
}

// set stores the value for key, and reports whether the key is new.
func (m *diskMap[V]) set(key xxh3.Uint128, value V) (added bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	added, err := m.store(key.Bytes(), value)
	m.space.recordError(err)
	return added
}

func (m *diskMap[V]) store(key [mapKeySize]byte, value V) (added bool, err error) {
	var slot []byte
	var offset int64
	if m.table != nil {
		slot, offset, err = m.findSlot(key)
	}
	for slot == nil && err == nil {
		if err = m.grow(); err == nil {
			slot, offset, err = m.findSlot(key)
		}
	}
	if err != nil {
		return false, err
	}
	added = slot[mapKeySize] == 0
	copy(slot, key[:])
	if err := m.encode(slot[mapKeySize:], value); err != nil {
		return false, err
	}
	_, err = m.table.WriteAt(slot, offset)
	return added, err
}

func (m *diskMap[V]) pageNumber(key []byte, depth uint) int64 {
	return int64(maphash.Bytes(m.seed, key) >> (64 - depth))
}

// findSlot returns the slot that holds key, or else a free slot, and its offset in the table. The
// slot is nil if the key's page is full.
func (m *diskMap[V]) findSlot(key [mapKeySize]byte) (slot []byte, offset int64, err error) {
	offset = m.pageNumber(key[:], m.depth) * mapPageSize
	if _, err := m.table.ReadAt(m.page[:], offset); err != nil {
		return nil, 0, err
	}
	for slot := range slices.Chunk(m.page[:], mapSlotSize) {
		if slot[mapKeySize] == 0 || bytes.Equal(slot[:mapKeySize], key[:]) {
			return slot, offset, nil
		}
		offset += mapSlotSize
	}
	return nil, 0, nil
}

// grow creates the table, or replaces it with a table in which each page is split in two.
func (m *diskMap[V]) grow() error {
	next, err := m.space.newFile()
	if err != nil {
		return err
	}
	if m.table == nil {
		m.table = next
		return next.Truncate(mapPageSize)
	}
	const bufferSize = 64 * mapPageSize
	r, w := bufio.NewReaderSize(io.NewSectionReader(m.table, 0, mapPageSize<<m.depth), bufferSize), bufio.NewWriterSize(next, bufferSize)
	halves := make([]byte, 2*mapPageSize)
	for range int64(1) << m.depth {
		if _, err := io.ReadFull(r, m.page[:]); err != nil {
			return err
		}
		clear(halves)
		ends := [2]int{0, mapPageSize}
		for slot := range slices.Chunk(m.page[:], mapSlotSize) {
			if slot[mapKeySize] != 0 {
				half := m.pageNumber(slot[:mapKeySize], m.depth+1) % 2
				ends[half] += copy(halves[ends[half]:], slot)
			}
		}
		_, _ = w.Write(halves) // errors are reported by Flush
	}
	if err := w.Flush(); err != nil {
		return err
	}
	old := m.table
	m.table, m.depth = next, m.depth+1
	return old.Truncate(0)
}

// encode writes value to field, which is the part of a slot after the key.
func (m *diskMap[V]) encode(field []byte, value V) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if len(text) <= maxInlineValue {
		field[0] = byte(copy(field[1:], text))
		return nil
	}
	if m.values == nil {
		if m.values, err = m.space.newFile(); err != nil {
			return err
		}
	}
	field[0] = externalValue
	binary.LittleEndian.PutUint64(field[1:], uint64(m.valueBytes))
	binary.LittleEndian.PutUint32(field[9:], uint32(len(text)))
	_, err = m.values.WriteAt(text, m.valueBytes)
	m.valueBytes += int64(len(text))
	return err
}

func (m *diskMap[V]) decode(field []byte, value *V) error {
	if field[0] != externalValue {
		return json.Unmarshal(field[1:1+field[0]], value)
	}
	text := make([]byte, binary.LittleEndian.Uint32(field[9:]))
	if _, err := m.values.ReadAt(text, int64(binary.LittleEndian.Uint64(field[1:]))); err != nil {
		return err
	}
	return json.Unmarshal(text, value)
}
