package replica_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// newLargeGroup returns a cluster with three replicas and an empty fourth drive. The state is
// several times the log size limit, and a snapshot takes ten seconds.
func newLargeGroup(t *testing.T) *sim {
	s := newSnapshotSim(t, func(s *sim) { s.chunkDelay, s.cfg.ChunkBytes = 200*time.Millisecond, 8<<10 })
	for i := range 50 {
		if _, err := s.client().Apply(t.Context(), 1, putCommand(fmt.Sprint("large", i), strings.Repeat("v", 8<<10))); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(5 * time.Second)
	return s
}

// writeSlowerThanSnapshot writes at half the rate of newLargeGroup's snapshots until stop is
// called.
func (s *sim) writeSlowerThanSnapshot() (stop func()) {
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for c := s.client(); ; {
			select {
			case <-end:
				return
			case <-time.After(200 * time.Millisecond):
				_, _ = c.Apply(s.t.Context(), 1, putCommand("busy", strings.Repeat("v", 4<<10)))
			}
		}
	}()
	return func() { close(end); <-ended }
}

// More data is written during the snapshot than the default log size limit allows.
func TestLogLimitGrowsWithSnapshotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLargeGroup(t)
		stop := s.writeSlowerThanSnapshot()
		if err := s.moveToFourthDrive(30 * time.Second); err != nil {
			t.Error(err)
		}
		stop()
		s.close()
	})
}

// A replica that has lost its KV tables must retain its own log until the snapshot arrives.
func TestLogLimitGrowsWithSnapshotReceived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLargeGroup(t)
		bare := (s.waitForLeader(1) + 1) % 3
		stop := s.writeSlowerThanSnapshot()
		defer s.close()
		defer stop()
		s.wipeKV(bare, 0)
		s.waitUntil("the state is restored", 30*time.Second, func() bool { return s.hasState(bare, 1) })
	})
}

// The receiver's heartbeat responses are lost for a few seconds while its snapshot continues.
func TestLogRetainedForUnresponsiveReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLargeGroup(t)
		stop := s.writeSlowerThanSnapshot()
		cut := func(on bool) {
			s.mu.Lock()
			defer s.mu.Unlock()
			for to := range 3 {
				s.cut[[2]int{3, to}] = on
			}
		}
		time.AfterFunc(4*time.Second, func() { cut(true) })
		time.AfterFunc(9*time.Second, func() { cut(false) })
		if err := s.moveToFourthDrive(20 * time.Second); err != nil {
			t.Error(err)
		}
		stop()
		s.close()
	})
}
