//go:build !linux

package netutil

import "time"

// setUserTimeout is a no-op outside Linux, where the default TCP timeout of several minutes
// applies.
func setUserTimeout(uintptr, time.Duration) error { return nil }

func setMaxSegment(uintptr, int) error { return nil }
