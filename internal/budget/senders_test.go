package budget

import (
	"sync/atomic"
	"testing"
	"time"
)

// fakeSender is a Sender with a fixed Pace.
type fakeSender struct {
	pace Pace
	late atomic.Bool
}

func (s *fakeSender) Pace(time.Time) Pace { return s.pace }
func (s *fakeSender) Abort()              { s.late.Store(true) }

// A request that needs the memory of many small uploads must not wait one second for each. The
// limit resets to one when contention ends.
func TestAbortLimitDoubles(t *testing.T) {
	s := Senders{GracePeriod: time.Second}
	now := time.Now()
	for range 100 {
		s.Add(&fakeSender{pace: Pace{Waited: time.Minute}}) // no bytes received
	}
	quick := &fakeSender{pace: Pace{Bytes: 1 << 30, Waited: time.Minute}}
	s.Add(quick)
	for second, left := range []int{99, 97, 93, 85, 69} {
		s.AbortSlowest(now.Add(time.Duration(second) * time.Second))
		if got := len(s.all) - 1; got != left {
			t.Errorf("after %d s %d stalled uploads are left, want %d", second, got, left)
		}
	}
	s.AbortSlowest(now.Add(time.Minute))
	if got := len(s.all) - 1; got != 68 {
		t.Errorf("a minute later %d are left, want 68", got)
	}
	if _, there := s.all[quick]; !there || quick.late.Load() {
		t.Error("a quick upload was ended")
	}
}

func TestGracePeriodShrinksUnderContention(t *testing.T) {
	for _, row := range []struct {
		sent   int64
		waited time.Duration
		ends   bool
	}{{3, 900 * time.Millisecond, false}, {3, time.Second, true}, {packetSize, time.Second, false}, {packetSize, 2 * time.Second, true}, {minRate * 2, 2 * time.Second, false}} {
		s := Senders{GracePeriod: 5 * time.Second}
		b := &fakeSender{pace: Pace{Bytes: row.sent, Waited: row.waited}}
		s.Add(b)
		now := time.Now()
		for second := range 5 {
			s.AbortSlowest(now.Add(time.Duration(second) * time.Second))
		}
		if b.late.Load() {
			t.Errorf("%+v: ended before others have waited for 5 s", row)
		}
		if s.AbortSlowest(now.Add(5 * time.Second)); b.late.Load() != row.ends {
			t.Errorf("%+v: ended is %v", row, b.late.Load())
		}
	}
}
