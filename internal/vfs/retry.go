package vfs

import (
	"errors"
	"syscall"
	"time"
)

// The retry schedule of RetryOpen, which lasts five seconds in total.
const (
	openRetryDelay = 50 * time.Millisecond
	maxOpenRetries = 100
)

// RetryOpen calls open, and retries as long as it fails for lack of file descriptors or memory.
// Such shortages are usually brief and should not take a drive offline. A failed call to open must
// have no side effects, and open must not sync data written by other callers.
func RetryOpen(open func() error) error {
	err := open()
	for range maxOpenRetries {
		if !ReleaseHandles(err) && !errors.Is(err, syscall.ENOMEM) {
			break
		}
		time.Sleep(openRetryDelay)
		err = open()
	}
	return err
}
