package replica_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
)

// newAbsenceSim returns a sim of five hosts with one group, whose state has the given size. The last
// host is down.
func newAbsenceSim(t *testing.T, stateBytes, logBytes int64, configure func(*sim)) *sim {
	s := newCustomSim(t, 1, 5, 1, 5, 1, func(s *sim) {
		s.cfg.IsOffline = func(d id.Drive) bool { return s.host(s.hostIndex(d)) == nil }
		for _, d := range s.drives {
			d.CatchUpLogBytes, d.PrefixBytes = logBytes, func([]byte) (int64, int64) { return stateBytes, stateBytes }
		}
		configure(s)
	})
	s.putKeys(1, 50)
	time.Sleep(3 * time.Second)
	s.crash(4)
	time.Sleep(3 * time.Second)
	return s
}

// putWithPauses writes far more than the log normally retains, and lets the replicas truncate it.
func (s *sim) putWithPauses() {
	for range 10 {
		s.putKeys(1, 200)
		time.Sleep(2 * time.Second)
	}
}

func TestReturningMemberNeedsNoSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newAbsenceSim(t, 1<<20, 1<<20, func(*sim) {})
		s.putWithPauses()
		for i := range 4 { // every replica restarts, so the leader changes
			s.crash(i)
			s.start(i)
			time.Sleep(5 * time.Second)
		}
		s.start(4)
		time.Sleep(10 * time.Second)
		s.waitEqual(1)
		if n := s.snapshots.Load(); n > 0 {
			t.Errorf("%d snapshots were sent", n)
		}
		time.Sleep(11 * time.Minute)
		s.putKeys(1, 200)
		s.checkLogSizes(3 * s.cfg.LogBytes)
		s.close()
	})
}

func (s *sim) checkLogSizes(limit int64) {
	s.t.Helper()
	time.Sleep(15 * time.Second) // the replicas flush their state
	for i := range 4 {
		if size := s.host(i).Status(s.t.Context()).Drives[0].LogBytes; size > limit {
			s.t.Errorf("host %d: the log has %d bytes, want at most %d", i, size, limit)
		}
	}
}

func TestRetentionForAbsentMemberIsBounded(t *testing.T) {
	for name, c := range map[string]struct{ stateBytes, logBytes int64 }{"small group": {20 << 10, 1 << 20}, "small drive": {1 << 20, 100 << 10}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newAbsenceSim(t, c.stateBytes, c.logBytes, func(*sim) {})
				s.putWithPauses()
				s.checkLogSizes(3 * s.cfg.LogBytes)
				s.start(4)
				time.Sleep(10 * time.Second)
				s.waitEqual(1)
				if s.snapshots.Load() == 0 {
					t.Error("no snapshot was sent")
				}
				s.close()
			})
		})
	}
}

func TestSnapshotWaitsForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free, wanted atomic.Int64
		free.Store(30 << 10)
		s := newAbsenceSim(t, 20<<10, 0, func(s *sim) {
			s.drives[4].Space = func() (int64, int64) { return free.Load(), 16 << 10 }
			s.drives[4].KeepFree = func(n int64) { wanted.Store(n) }
		})
		s.putWithPauses()
		s.start(4)
		time.Sleep(time.Minute)
		if attempts, chunks := s.snapshots.Load(), s.snapshotChunks.Load(); attempts == 0 || attempts > 10 || chunks != attempts {
			t.Errorf("%d attempts in a minute read %d chunks; want a few that end at the first chunk", attempts, chunks)
		}
		short := s.host(4).SnapshotShortfall(s.drives[4].ID)
		if short == 0 || wanted.Load() < free.Load()+short {
			t.Errorf("the drive lacks %d bytes, and was asked to keep %d free", short, wanted.Load())
		}
		free.Store(34 << 10)
		time.Sleep(2 * time.Minute)
		if short := s.host(4).SnapshotShortfall(s.drives[4].ID); short != 0 {
			t.Errorf("the drive still lacks %d bytes", short)
		}
		s.waitEqual(1)
		s.close()
	})
}
