package drive

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/node"
)

func TestHoldKeepsShardsAndSegments(t *testing.T) {
	d := openGCDrive(t)
	defer closeDrive(t, d)
	var all []node.Shard
	for i := range 30 {
		s := testSpec(i, 4096, 10_000)
		put(t, d, s, content(s, 1))
		all = append(all, s.Shard)
	}
	check(t, d.Delete(t.Context(), all[1:]))
	check(t, d.Hold(t.Context()))
	collectAll(t, d)
	if err := d.Delete(t.Context(), all); !kind.Is(err, kind.Conflict) || d.oldestSegment() != 1 {
		t.Errorf("during the hold: Delete = %v, oldest segment = %d", err, d.oldestSegment())
	}
	d.Release()
	check(t, d.Delete(t.Context(), all))
	if collectAll(t, d); d.oldestSegment() == 1 || d.CheckHold() == nil {
		t.Error("the hold has not ended")
	}
}

func TestHoldEndsPermanentlyBeforeDriveIsFull(t *testing.T) {
	var free atomic.Int64
	d := openForSpeedTest(t, &free, nil)
	check(t, d.Hold(t.Context()))
	for _, n := range []int64{2*d.space.reserve - 1, 10 * d.space.reserve} {
		free.Store(n)
		d.space.invalidate()
		check(t, d.Delete(t.Context(), nil))
		if err := d.CheckHold(); !kind.Is(err, kind.Full) || d.ReadOnly() {
			t.Errorf("with %d bytes free: CheckHold = %v, read-only = %v", n, err, d.ReadOnly())
		}
	}
}

func TestHoldRevealsOnlyChangedSegmentsToRsync(t *testing.T) {
	d := openGCDrive(t)
	defer closeDrive(t, d)
	for i := range 10 {
		s := testSpec(i, 4096, 10_000)
		put(t, d, s, content(s, 1))
	}
	path := d.path("shards/000001.log")
	modified := func() int64 {
		info, err := os.Stat(path)
		check(t, err)
		return info.ModTime().Unix()
	}
	for _, written := range []bool{true, false} {
		before := modified()
		check(t, d.Hold(t.Context()))
		if changed := modified() != before; changed != written {
			t.Errorf("written = %v, but time changed = %v", written, changed)
		}
		check(t, os.Chtimes(path, time.Time{}, time.Unix(modified()-86400, 0)))
	}
}
