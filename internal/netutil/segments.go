package netutil

import (
	"cmp"
	"syscall"
)

// LimitSegments sets the maximum TCP segment size of a socket that is not connected yet. The size
// is also announced to the peer, so it applies to both directions. It has no effect outside Linux.
func LimitSegments(c syscall.RawConn, size int) error {
	var set error
	err := c.Control(func(fd uintptr) { set = setMaxSegment(fd, size) })
	return cmp.Or(err, set)
}
