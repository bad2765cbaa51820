package s3

import (
	"testing"
	"time"
)

// Repeated failures are counted instead of logged, so that the log cannot fill the disk.
func TestFailureLogIsRateLimited(t *testing.T) {
	f := failureLogLimiter{counts: map[failureKey]*failureCount{}}
	now := time.Unix(1000, 0)
	put, get := failureKey{"PutObject", "full"}, failureKey{"GetObject", "full"}
	written := 0
	for range 1000 {
		if write, _ := f.allow(put, now); write {
			written++
		}
	}
	if written != maxFailureLogsPerSecond {
		t.Errorf("%d lines in a second, want %d", written, maxFailureLogsPerSecond)
	}
	if write, unwritten := f.allow(get, now); !write || unwritten != 0 {
		t.Errorf("first failure with a different key: allowed %v, suppressed %d", write, unwritten)
	}
	if write, unwritten := f.allow(put, now.Add(time.Second)); !write || unwritten != 1000-maxFailureLogsPerSecond {
		t.Errorf("in the next second: allowed %v, suppressed %d", write, unwritten)
	}
	if _, unwritten := f.allow(put, now.Add(time.Second)); unwritten != 0 {
		t.Errorf("%d were counted twice", unwritten)
	}
}
