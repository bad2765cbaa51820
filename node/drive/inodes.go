package drive

import (
	"fmt"

	"golang.org/x/sys/unix"

	"holdfast/internal/quantity"
)

const (
	// bytesPerInode determines how many inodes are reserved: one for every bytesPerInode bytes of
	// reserved space. It equals the size of the smallest shard that is stored in a separate file.
	bytesPerInode = defaultBlobBytes
	// inodeReserveDivisor limits the reserved inodes to a quarter of all inodes. The limit matters
	// on file systems with few inodes.
	inodeReserveDivisor = 4
)

// limitByInodes returns freeBytes, or a lower value if inodes are nearly exhausted. It also returns
// the number of free inodes if they are the limiting resource, and 0 otherwise.
//
// Free inodes are converted to bytes, such that the reserved inodes correspond to the reserved
// space. As inodes run out, the drive therefore first rejects shards but still accepts deletions.
// Later it goes offline, before Badger can fail to create a file. Such a failure would kill the
// process.
func (s *spaceTracker) limitByInodes(freeBytes int64) (limitedBytes int64, freeInodes uint64) {
	var st unix.Statfs_t
	// Files is 0 if the file system allocates inodes on demand.
	if err := unix.Statfs(s.path, &st); err != nil || st.Files == 0 {
		return freeBytes, 0
	}
	freeInodes = uint64(st.Ffree) //nolint:unconvert // its type differs by system
	reserved := max(1, min(float64(s.reserve/bytesPerInode), float64(st.Files/inodeReserveDivisor)))
	worth := float64(freeInodes) / reserved * float64(s.reserve)
	if worth >= float64(min(freeBytes, s.resumeThreshold())) {
		return freeBytes, 0
	}
	return int64(worth), max(freeInodes, 1)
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
