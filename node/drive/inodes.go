package drive

import (
	"fmt"

	"golang.org/x/sys/unix"

	"holdfast/internal/quantity"
)

const (
	// bytesPerInode is the number of bytes of the drive's reserve for which one inode is reserved.
	// It equals the size of the smallest shard that has its own file.
	bytesPerInode = defaultBlobBytes
	// inodeReserveDivisor limits the reserved inodes to a quarter of all inodes. The limit matters
	// on file systems with few inodes.
	inodeReserveDivisor = 4
)

// limitByInodes returns the number of free bytes, reduced if inodes are nearly exhausted. It also
// returns the number of free inodes if they are the limiting resource, and 0 otherwise.
//
// Free inodes are scaled so that the inode reserve corresponds to the byte reserve. As inodes run
// out, the drive therefore first rejects shards while still accepting deletions. It then goes
// offline before Badger fails to create a file, which would kill the process.
func (s *spaceTracker) limitByInodes(freeBytes int64) (limitedBytes int64, freeInodes uint64) {
	var st unix.Statfs_t
	// Files is 0 if the file system allocates inodes on demand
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
