package log

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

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

	lastBytes atomic.Int64 // see Log.Bytes

	allowGaps bool // see Config.AllowGaps

	spares    []string // file names of segments available for reuse; see recycle.go
	maxSpares int
	spareSize int64
}

func (ss *segmentSet) init(c *Config) {
	ss.fs, ss.dir, ss.byID = c.FS, c.Dir, make(map[uint64]*segment)
	ss.maxSpares, ss.spareSize = c.Spares, c.SegmentBytes
	ss.allowGaps = c.AllowGaps
}

func (ss *segmentSet) path(id uint64) string {
	return filepath.Join(ss.dir, fmt.Sprintf("%06d.log", id))
}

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
func (ss *segmentSet) add(id uint64, file vfs.File, end int64, sealed bool) *segment {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := &segment{id: id, file: file, end: end, sealed: sealed}
	ss.byID[id] = s
	if file != nil {
		ss.open = append(ss.open, s)
		ss.evict(s)
	}
	return s
}

// acquire returns a segment with its file open, and pins it until release is called.
func (ss *segmentSet) acquire(id uint64) (*segment, error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.closed {
		return nil, ErrClosed
	}
	s := ss.byID[id]
	if s == nil {
		return nil, fmt.Errorf("%w: %d", ErrNoSegment, id)
	}
	if s.file == nil {
		file, err := ss.fs.OpenFile(ss.path(id), os.O_RDWR, 0)
		if vfs.ReleaseHandles(err) { // skips this log, because it is locked
			ss.closeIdleLocked()
			file, err = ss.fs.OpenFile(ss.path(id), os.O_RDWR, 0)
		}
		if ss.allowGaps && errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%w: %w", ErrNoSegment, err)
		}
		if err != nil {
			return nil, fmt.Errorf("log: open segment %d: %w", id, err)
		}
		s.file = file
		ss.open = append(ss.open, s)
		ss.evict(s)
	}
	ss.clock++
	s.lastUsed = ss.clock
	s.refs++
	return s, nil
}

// evict closes the least recently used sealed segments while too many files are open. The
// segment passed as keep is never closed.
func (ss *segmentSet) evict(keep *segment) {
	if len(ss.open) <= maxOpenSegments {
		return
	}
	oldest := -1
	for i, s := range ss.open {
		if s.refs > 0 || !s.sealed || s == keep {
			continue
		}
		if oldest < 0 || s.lastUsed < ss.open[oldest].lastUsed {
			oldest = i
		}
	}
	if oldest >= 0 {
		ss.closeFile(ss.open[oldest])
		ss.evict(keep)
	}
}

// CloseIdle implements vfs.HandleCache.
func (ss *segmentSet) CloseIdle() {
	if ss.mu.TryLock() {
		defer ss.mu.Unlock()
		ss.closeIdleLocked()
	}
}

func (ss *segmentSet) closeIdleLocked() {
	for _, s := range slices.Clone(ss.open) {
		if s.refs == 0 && s.sealed {
			ss.closeFile(s)
		}
	}
}

// closeFile closes a segment's file if it is open.
func (ss *segmentSet) closeFile(s *segment) {
	if s.file == nil {
		return
	}
	_ = s.file.Close() // all acknowledged data is already synced
	s.file = nil
	ss.open = slices.DeleteFunc(ss.open, func(o *segment) bool { return o == s })
}

func (ss *segmentSet) release(s *segment) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s.refs--
	if s.refs == 0 && s.removed {
		ss.closeFile(s)
	}
}

// update sets the used size of a segment and whether it is sealed.
func (ss *segmentSet) update(s *segment, end int64, sealed bool) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s.end, s.sealed = end, sealed
}

// removeFirst removes the oldest sealed segment for which shouldRemove returns true, and reports
// whether there was one. The caller must sync the directory.
func (ss *segmentSet) removeFirst(shouldRemove func(id uint64) bool) (bool, error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	var first *segment
	for id, s := range ss.byID {
		if s.sealed && shouldRemove(id) && (first == nil || id < first.id) {
			first = s
		}
	}
	if first == nil {
		return false, nil
	}
	if err := ss.recycleOrDelete(first); err != nil {
		return false, err
	}
	delete(ss.byID, first.id)
	first.removed = true
	if first.refs == 0 {
		ss.closeFile(first)
	}
	return true, nil
}

// deleteUnused deletes a segment that holds no acknowledged records. The log will reuse the
// segment's number.
func (ss *segmentSet) deleteUnused(id uint64) error {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if err := ss.fs.Remove(ss.path(id)); err != nil {
		return fmt.Errorf("log: remove segment %d: %w", id, err)
	}
	ss.closeFile(ss.byID[id])
	delete(ss.byID, id)
	return nil
}

func (ss *segmentSet) list() []SegmentInfo {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	all := make([]SegmentInfo, 0, len(ss.byID))
	for _, s := range ss.byID {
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
func (ss *segmentSet) closeAll() {
	vfs.UnregisterHandleCache(ss)
	ss.mu.Lock()
	defer ss.mu.Unlock()
	for _, s := range ss.open {
		_ = s.file.Close() // all acknowledged data is already synced
	}
	ss.open, ss.closed = nil, true
}
