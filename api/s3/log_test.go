package s3

import (
	"testing"
	"time"
)

// Repeated failures are counted instead of logged, so that the log cannot fill the disk.
func TestAFloodOfFailuresIsCountedNotWritten(t *testing.T) {
	f := failures{all: map[failure]*failureCount{}}
	now := time.Unix(1000, 0)
	put, get := failure{"PutObject", "full"}, failure{"GetObject", "full"}
	written := 0
	for range 1000 {
		if write, _ := f.take(put, now); write {
			written++
		}
	}
	if written != failureLines {
		t.Errorf("%d lines in a second, want %d", written, failureLines)
	}
	if write, unwritten := f.take(get, now); !write || unwritten != 0 {
		t.Errorf("first failure with a different key: allowed %v, suppressed %d", write, unwritten)
	}
	if write, unwritten := f.take(put, now.Add(time.Second)); !write || unwritten != 1000-failureLines {
		t.Errorf("in the next second: allowed %v, suppressed %d", write, unwritten)
	}
	if _, unwritten := f.take(put, now.Add(time.Second)); unwritten != 0 {
		t.Errorf("%d were counted twice", unwritten)
	}
}
