package vfs

import (
	"errors"
	"syscall"
	"time"
)

// The retry schedule of RetryOpen, which lasts five seconds in total.
const (
	patiencePause = 50 * time.Millisecond
	patienceTries = 100
)

// RetryOpen calls open, and retries while it fails for lack of file descriptors or memory. Such
// shortages are usually brief and should not take a drive offline. open must have no effect when it
// fails, and must not sync data written by other callers.
func Patiently(open func() error) error {
	err := open()
	for range patienceTries {
		if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) && !errors.Is(err, syscall.ENOMEM) {
			break
		}
		time.Sleep(patiencePause)
		err = open()
	}
	return err
}
