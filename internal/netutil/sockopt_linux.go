package netutil

import (
	"time"

	"golang.org/x/sys/unix"
)

// setUserTimeout makes the kernel close the connection if data stays unacknowledged or unsent for
// longer than timeout.
func setUserTimeout(fd uintptr, timeout time.Duration) error {
	return unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
}

func setMaxSegment(fd uintptr, size int) error {
	return unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, size)
}
