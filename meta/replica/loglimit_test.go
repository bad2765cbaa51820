package replica

import (
	"testing"

	"holdfast/meta/raftlog"
)

// Each snapshot row raises the entry limit by one. A full drive keeps the default size limit.
func TestCatchUpEntryLimitGrowsWithSnapshot(t *testing.T) {
	r := &replica{st: &raftlog.Storage{Refs: make([]raftlog.EntryRef, maxCatchUpEntries+1)}, sending: map[uint64]*transfer{2: {}}}
	l := &loop{cfg: &Config{LogBytes: 10}, drive: DriveHandle{CatchUpLogBytes: 1000}, replicas: map[uint32]*replica{1: r, 2: {st: &raftlog.Storage{}}}}
	r.sending[2].set(1, 50)
	if room := l.logSizeLimit(); room != 1000+2*50 {
		t.Errorf("unexpected log size limit %d", room)
	}
	l.full.Store(true)
	if room := l.logSizeLimit(); room != catchUpLogFactor*10 {
		t.Errorf("unexpected log size limit %d on a full drive", room)
	}
}
