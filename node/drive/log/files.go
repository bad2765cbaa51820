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

// maxOpenSegments limits the number of segment files kept open. A large drive has thousands of
// segments.
const maxOpenSegments = 64

// segment is one file of the log. Its fields are guarded by segmentSet.mu.
type segment struct {
	id       uint64
	end      int64 // bytes in use; an upper bound for a sealed segment
	sealed   bool
	file     vfs.File // nil while closed
	refs     int
	removed  bool
	lastUsed uint64 // value of segmentSet.clock at the last use, for LRU eviction
}

// segmentSet tracks the segments of a log and caches their open files.
type segmentSet struct {
	fs     vfs.FS
	dir    string
	mu     sync.Mutex
	byID   map[uint64]*segment
	open   []*segment
	clock  uint64
	closed bool // whether closeAll has been called

	spares    []string // file names of segments available for reuse; see recycle.go
	maxSpares int
	spareSize int64
}

func (f *segmentSet) init(c *Config) {
	f.fs, f.dir, f.byID = c.FS, c.Dir, make(map[uint64]*segment)
	f.maxSpares, f.spareSize = c.Spares, c.SegmentBytes
}

func (f *segmentSet) path(id uint64) string { return filepath.Join(f.dir, fmt.Sprintf("%06d.log", id)) }

// parseSegmentName extracts the segment number from a file name.
func parseSegmentName(name string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, ".log")
	if !ok || len(digits) < 6 {
		return 0, false
	}
	id, err := strconv.ParseUint(digits, 10, 64)
	return id, err == nil && id > 0
}

// add registers a segment. file may be nil.
func (f *segmentSet) add(id uint64, file vfs.File, end int64, sealed bool) *segment {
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
func (f *segmentSet) acquire(id uint64) (*segment, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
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
	s.lastUsed = f.clock
	s.refs++
	return s, nil
}

// evict closes the file of the least recently used sealed segment if too many files are open. The
// segment passed as keep is never closed.
func (f *segmentSet) evict(keep *segment) {
	if len(f.open) <= maxOpenSegments {
		return
	}
	oldest := -1
	for i, s := range f.open {
		if s.refs > 0 || !s.sealed || s == keep {
			continue
		}
		if oldest < 0 || s.lastUsed < f.open[oldest].lastUsed {
			oldest = i
		}
	}
	if oldest >= 0 {
		f.closeFile(f.open[oldest])
	}
}

// closeFile closes a segment's file if it is open.
func (f *segmentSet) closeFile(s *segment) {
	if s.file == nil {
		return
	}
	_ = s.file.Close() // all acknowledged data is already synced
	s.file = nil
	f.open = slices.DeleteFunc(f.open, func(o *segment) bool { return o == s })
}

func (f *segmentSet) release(s *segment) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.refs--
	if s.refs == 0 && s.removed {
		f.closeFile(s)
	}
}

// update sets the used size of a segment and whether it is sealed.
func (f *segmentSet) update(s *segment, end int64, sealed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.end, s.sealed = end, sealed
}

// removeFirst removes the oldest sealed segment for which shouldRemove returns true, and reports
// whether there was one. The caller must sync the directory.
func (f *segmentSet) removeFirst(pick func(id uint64) bool) (bool, error) {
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
	if err := f.recycleOrDelete(first); err != nil {
		return false, err
	}
	delete(f.byID, first.id)
	first.removed = true
	if first.refs == 0 {
		f.closeFile(first)
	}
	return true, nil
}

// deleteUnused deletes a segment that holds no acknowledged records. Its number will be reused.
func (f *segmentSet) deleteUnused(id uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.fs.Remove(f.path(id)); err != nil {
		return fmt.Errorf("log: remove segment %d: %w", id, err)
	}
	f.closeFile(f.byID[id])
	delete(f.byID, id)
	return nil
}

func (f *segmentSet) list() []SegmentInfo {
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

// closeAll closes all segment files. It leaves the file fields set, so that a reader that still
// holds a segment gets an error instead of a panic.
func (f *segmentSet) closeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.open {
		_ = s.file.Close() // all acknowledged data is already synced
	}
	f.open, f.closed = nil, true
}
