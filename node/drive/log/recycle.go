package log

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"holdfast/internal/vfs"
)

// A log that is truncated as fast as it grows would write as many zeros as data. To avoid that, a
// removed segment is renamed to a spare and later overwritten as a new segment. This is safe
// because each header checksum covers the segment number, so old records are never valid in the new
// segment.
//
// A segment may only become a spare if its number will never be reused. Recovery does reuse the
// numbers of segments without acknowledged records, so it deletes those.

// sparePrefix is the file name prefix of spare segments.
const sparePrefix = "spare-"

func (ss *segmentSet) sparePath(name string) string { return filepath.Join(ss.dir, name) }

// adoptSpare keeps or removes a spare file left by an earlier run. A power failure during a rename
// can leave a file under both its segment name and its spare name. Such a file is still a live
// segment and must not be overwritten, so only the spare name is removed.
func (ss *segmentSet) adoptSpare(name string, size int64) error {
	_, err := ss.fs.Stat(ss.sparePath(strings.TrimPrefix(name, sparePrefix) + ".log"))
	if alsoSegment := err == nil; !alsoSegment && len(ss.spares) < ss.maxSpares && size == ss.spareSize {
		ss.spares = append(ss.spares, name)
		return nil
	}
	if err := ss.fs.Remove(ss.sparePath(name)); err != nil {
		return fmt.Errorf("log: remove %s: %w", name, err)
	}
	return nil
}

func isSpare(name string) bool { return strings.HasPrefix(name, sparePrefix) }

// recycleOrDelete turns a removed segment into a spare, or deletes its file. The caller must hold
// ss.mu and sync the directory.
func (ss *segmentSet) recycleOrDelete(s *segment) error {
	path := ss.path(s.id)
	if len(ss.spares) < ss.maxSpares && s.refs == 0 {
		if info, err := ss.fs.Stat(path); err == nil && info.Size() == ss.spareSize {
			name := fmt.Sprintf("%s%06d", sparePrefix, s.id)
			if err := ss.fs.Rename(path, ss.sparePath(name)); err != nil {
				return fmt.Errorf("log: rename segment %d to a spare: %w", s.id, err)
			}
			ss.spares = append(ss.spares, name)
			return nil
		}
	}
	if err := ss.fs.Remove(path); err != nil {
		return fmt.Errorf("log: remove segment %d: %w", s.id, err)
	}
	return nil
}

// reuseSpare renames a spare file so that it becomes the segment with the given number, and opens
// it. It returns nil if there is no spare of the given size.
func (ss *segmentSet) reuseSpare(id uint64, size int64) (vfs.File, error) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if len(ss.spares) == 0 || size != ss.spareSize {
		return nil, nil
	}
	name := ss.spares[len(ss.spares)-1]
	ss.spares = ss.spares[:len(ss.spares)-1]
	if err := ss.fs.Rename(ss.sparePath(name), ss.path(id)); err != nil {
		return nil, fmt.Errorf("log: reuse %s: %w", name, err)
	}
	if err := ss.fs.SyncDir(ss.dir); err != nil {
		return nil, fmt.Errorf("log: sync %s: %w", ss.dir, err)
	}
	file, err := ss.fs.OpenFile(ss.path(id), os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("log: open segment %d: %w", id, err)
	}
	return file, nil
}
