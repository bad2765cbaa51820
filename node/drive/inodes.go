package drive

import (
	"fmt"

	"golang.org/x/sys/unix"

	"holdfast/internal/quantity"
)

const (
	// inodeBytes is the size of the smallest shard that has its own file. One inode is reserved for
	// each inodeBytes of the drive's reserve.
	inodeBytes = defaultBlobBytes
	// inodeShare limits the reserved inodes to a quarter of all, for file systems that have few.
	inodeShare = 4
)

// limitByInodes returns the free bytes, reduced if inodes are nearly exhausted. It maps the
// reserved inodes onto the reserved bytes, so the drive first rejects shards while still accepting
// deletions. It then goes offline before Badger fails to create a file, which would kill the
// process. inodes is the number of free inodes if they are the limiting resource, and otherwise 0.
func (s *spaceTracker) limitByInodes(free int64) (limited int64, inodes uint64) {
	var st unix.Statfs_t
	if err := unix.Statfs(s.path, &st); err != nil || st.Files == 0 { // the file system allocates inodes on demand
		return free, 0
	}
	inodes = uint64(st.Ffree) //nolint:unconvert // its type differs by system
	reserved := max(1, min(float64(s.reserve/inodeBytes), float64(st.Files/inodeShare)))
	worth := float64(inodes) / reserved * float64(s.reserve)
	if worth >= float64(min(free, s.resumeThreshold())) {
		return free, 0
	}
	return int64(worth), max(inodes, 1)
}

// formatFree returns a human-readable description of the free space.
func (s *spaceTracker) formatFree() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := quantity.FormatBytes(max(0, s.last.Free-s.written)) + " free"
	if s.inodes > 0 {
		text += fmt.Sprintf(" (limited by %d free inodes)", s.inodes)
	}
	return text
}
