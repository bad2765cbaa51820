package budget

import (
	"sync/atomic"
	"testing"
	"time"
)

// fakeSender is a Sender with a fixed Pace.
type slowpoke struct {
	pace Pace
	late atomic.Bool
}

func (b *slowpoke) Pace(time.Time) Pace { return b.pace }
func (b *slowpoke) End()                { b.late.Store(true) }

// A request that needs the memory of many small uploads must not wait one second for each. The
// limit resets to one when contention ends.
func TestStalledUploadsEndByDoubling(t *testing.T) {
	s := Senders{SlowFor: time.Second}
	now := time.Now()
	for range 100 {
		s.Add(&slowpoke{pace: Pace{Waited: time.Minute}}) // no bytes received
	}
	quick := &slowpoke{pace: Pace{Bytes: 1 << 30, Waited: time.Minute}}
	s.Add(quick)
	for second, left := range []int{99, 97, 93, 85, 69} {
		s.EndSlowest(now.Add(time.Duration(second) * time.Second))
		if got := len(s.all) - 1; got != left {
			t.Errorf("after %d s %d stalled uploads are left, want %d", second, got, left)
		}
	}
	s.EndSlowest(now.Add(time.Minute))
	if got := len(s.all) - 1; got != 68 {
		t.Errorf("a minute later %d are left, want 68", got)
	}
	if _, there := s.all[quick]; !there || quick.late.Load() {
		t.Error("a quick upload was ended")
	}
}

func TestLaterStallsEndSooner(t *testing.T) {
	for _, row := range []struct {
		sent   int64
		waited time.Duration
		ends   bool
	}{{3, 900 * time.Millisecond, false}, {3, time.Second, true}, {packet, time.Second, false}, {packet, 2 * time.Second, true}, {leastRate * 2, 2 * time.Second, false}} {
		s := Senders{SlowFor: 5 * time.Second}
		b := &slowpoke{pace: Pace{Bytes: row.sent, Waited: row.waited}}
		s.Add(b)
		now := time.Now()
		for second := range 5 {
			s.EndSlowest(now.Add(time.Duration(second) * time.Second))
		}
		if b.late.Load() {
			t.Errorf("%+v: ended before others have waited for 5 s", row)
		}
		if s.EndSlowest(now.Add(5 * time.Second)); b.late.Load() != row.ends {
			t.Errorf("%+v: ended is %v", row, b.late.Load())
		}
	}
}
