package log

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"holdfast/internal/vfs"
)

// maxOpenSegments limits the number of segment files kept open. A large drive has thousands.
const maxOpen = 64

// segment is one file of the log. Its fields are guarded by segmentSet.mu.
type segment struct {
	id      uint64
	end     int64 // bytes in use; an upper bound for a sealed segment
	sealed  bool
	file    vfs.File // nil while closed
	refs    int
	removed bool
	used    uint64 // value of segmentSet.clock at the last use, for LRU eviction
}

// segmentSet tracks the segments of a log and caches their open files.
type files struct {
	fs    vfs.FS
	dir   string
	mu    sync.Mutex
	byID  map[uint64]*segment
	open  []*segment
	clock uint64
	ended bool // whether closeAll has been called

	spares    []string // file names of segments available for reuse; see recycle.go
	maxSpares int
	spareSize int64
}

func (f *files) init(c *Config) {
	f.fs, f.dir, f.byID = c.FS, c.Dir, make(map[uint64]*segment)
	f.maxSpares, f.spareSize = c.Spares, c.SegmentBytes
}

func (f *files) path(id uint64) string { return filepath.Join(f.dir, fmt.Sprintf("%06d.log", id)) }

// parseSegmentName extracts the segment number from a file name.
func parseName(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, ".log")
	if !ok || len(digits) < 6 {
		return 0, false
	}
	id, err := strconv.ParseUint(digits, 10, 64)
	return id, err == nil && id > 0
}

// add registers a segment. file may be nil.
func (f *files) add(id uint64, file vfs.File, end int64, sealed bool) *segment {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := &segment{id: id, file: file, end: end, sealed: sealed}
	f.byID[id] = s
	if file != nil {
		f.open = append(f.open, s)
	}
	return s
}

// acquire returns a segment with its file open, and pins it until release is called.
func (f *files) acquire(id uint64) (*segment, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ended {
		return nil, ErrClosed
	}
	s := f.byID[id]
	if s == nil {
		return nil, fmt.Errorf("%w: %d", ErrNoSegment, id)
	}
	if s.file == nil {
		file, err := f.fs.OpenFile(f.path(id), os.O_RDWR, 0)
		if err != nil {
			return nil, fmt.Errorf("log: open segment %d: %w", id, err)
		}
		s.file = file
		f.open = append(f.open, s)
		f.evict(s)
	}
	f.clock++
	s.used = f.clock
	s.refs++
	return s, nil
}

// evict closes the least recently used sealed segment other than keep if too many are open.
func (f *files) evict(keep *segment) {
	if len(f.open) <= maxOpen {
		return
	}
	oldest := -1
	for i, s := range f.open {
		if s.refs > 0 || !s.sealed || s == keep {
			continue
		}
		if oldest < 0 || s.used < f.open[oldest].used {
			oldest = i
		}
	}
	if oldest >= 0 {
		f.shut(f.open[oldest])
	}
}

// closeFile closes a segment's file if it is open.
func (f *files) shut(s *segment) {
	if s.file == nil {
		return
	}
	_ = s.file.Close() // all acknowledged data is already synced
	s.file = nil
	f.open = slices.DeleteFunc(f.open, func(o *segment) bool { return o == s })
}

func (f *files) release(s *segment) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.refs--
	if s.refs == 0 && s.removed {
		f.shut(s)
	}
}

// update sets the used size of a segment and whether it is sealed.
func (f *files) update(s *segment, end int64, sealed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.end, s.sealed = end, sealed
}

// removeFirst removes the oldest sealed segment for which pick returns true, and reports whether
// there was one. The caller must sync the directory.
func (f *files) remove(pick func(id uint64) bool) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var first *segment
	for id, s := range f.byID {
		if s.sealed && pick(id) && (first == nil || id < first.id) {
			first = s
		}
	}
	if first == nil {
		return false, nil
	}
	if err := f.discard(first); err != nil {
		return false, err
	}
	delete(f.byID, first.id)
	first.removed = true
	if first.refs == 0 {
		f.shut(first)
	}
	return true, nil
}

// deleteUnused deletes a segment that holds no acknowledged records. Its number will be reused.
func (f *files) drop(id uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.fs.Remove(f.path(id)); err != nil {
		return fmt.Errorf("log: remove segment %d: %w", id, err)
	}
	f.shut(f.byID[id])
	delete(f.byID, id)
	return nil
}

func (f *files) list() []SegmentInfo {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := make([]SegmentInfo, 0, len(f.byID))
	for _, s := range f.byID {
		all = append(all, SegmentInfo{ID: s.id, Bytes: s.end, Sealed: s.sealed})
	}
	slices.SortFunc(all, func(a, b SegmentInfo) int {
		if a.ID < b.ID {
			return -1
		}
		return 1
	})
	return all
}

// closeAll closes all files. It does not set them to nil, so that a reader that still holds a
// segment gets an error instead of a panic.
func (f *files) closeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.open {
		_ = s.file.Close() // all acknowledged data is already synced
	}
	f.open, f.ended = nil, true
}
