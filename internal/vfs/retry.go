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

// RetryOpen calls the open function, and retries while it fails for lack of file descriptors or
// memory. Such shortages are usually brief and should not take a drive offline. The function must
// have no effect when it fails, and must not sync data written by other callers.
func RetryOpen(open func() error) error {
	err := open()
	for range maxOpenRetries {
		if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) && !errors.Is(err, syscall.ENOMEM) {
			break
		}
		time.Sleep(openRetryDelay)
		err = open()
	}
	return err
}
