package replica_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/meta/replica"
	"holdfast/node/drive/log"
)

// wipeKV crashes a host and restarts it with only its raft log. Each later KV flush takes
// flushTime.
func (s *sim) wipeKV(i int, flushTime time.Duration) {
	s.crash(i)
	s.drives[i].KV = replicatest.NewKV()
	s.drives[i].KV.AutoFlush, s.drives[i].KV.FlushTime = 1, flushTime
	s.start(i)
}

// forceLogTruncation writes enough to a group that its logs are truncated, so that its state cannot
// be rebuilt from a log alone.
func (s *sim) forceLogTruncation(group uint32) {
	s.putKeys(group, 300)
	time.Sleep(5 * time.Second)
}

// hasState reports whether the replica on a host's drive has state in its KV.
func (s *sim) hasState(i int, group uint32) bool {
	h := s.host(i)
	if h == nil {
		return false
	}
	_, _, err := h.Hash(s.t.Context(), group, s.drives[i].ID)
	return err == nil
}

// startWrites writes to a group at the given interval until stop is called.
func (s *sim) startWrites(group uint32, interval time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for c := s.client(); ctx.Err() == nil; time.Sleep(interval) {
			_, _ = c.Apply(ctx, group, putCommand("k", "v"))
		}
	}()
	return func() { cancel(); <-done }
}

// The refilled replica has a slow log. Committed entries must not reach its KV before they are in
// its log.
func TestPowerLossAfterRefill(t *testing.T) {
	slowtest.Integration(t)
	for offset := range 8 {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, uint64(offset), 3, 3, 1)
			s.forceLogTruncation(1)
			bare := (s.waitForLeader(1) + 1) % 3
			stop := s.startWrites(1, []time.Duration{5 * time.Millisecond, 30 * time.Millisecond}[offset%2])
			s.chunkDelay = 20 * time.Millisecond
			s.wipeKV(bare, time.Second)
			time.Sleep(1500 * time.Millisecond) // the snapshot is now in flight
			s.drives[bare].Disk.SetSyncTime(4 * time.Second)
			s.waitUntil("the state is restored", 20*time.Second, func() bool { return s.hasState(bare, 1) })
			time.Sleep(time.Duration(6+offset) * 100 * time.Millisecond)
			_ = s.drives[bare].KV.Flush(t.Context(), 0)
			s.crash(bare)
			s.start(bare) // fails the test if a replica is lost
			stop()
			s.healAndVerify()
			s.close()
		})
	}
}

// More entries are written during the snapshot than a log normally retains.
func TestRefillUnderWriteLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.forceLogTruncation(1)
		bare := (s.waitForLeader(1) + 1) % 3
		s.chunkDelay = 50 * time.Millisecond
		s.drives[bare].CatchUpLogBytes = 1 << 20
		stop := s.startWrites(1, 5*time.Millisecond)
		s.wipeKV(bare, 0)
		s.waitUntil("the state is restored", 25*time.Second, func() bool { return s.hasState(bare, 1) })
		stop()
		s.healAndVerify()
		s.close()
	})
}

// A leader sends only a few snapshots concurrently. Replicas that have to wait longer must not be
// reported as lost.
func TestQueuedRefillsDoNotTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 7)
		for g := range s.cfg.Groups + 1 {
			s.forceLogTruncation(g)
		}
		s.chunkDelay = 500 * time.Millisecond
		s.wipeKV(0, 0)
		begin, bare := time.Now(), 1
		for ; bare > 0; time.Sleep(time.Second) {
			if m := s.missingReplicas(); len(m) > 0 || time.Since(begin) > 10*time.Minute {
				t.Fatalf("after %s: %d groups wait, missing: %+v", time.Since(begin), bare, m)
			}
			bare = 0
			for g := range s.cfg.Groups + 1 {
				if !s.hasState(0, g) {
					bare++
				}
			}
		}
		if time.Since(begin) < time.Minute {
			t.Errorf("all refills finished in %s, so none had to wait", time.Since(begin))
		}
		s.close()
	})
}

// Judging by its log alone, the stateless learner would appear to have caught up.
func TestStatelessLearnerIsNotPromoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 4, 3, 1)
		s.putKeys(1, 60)
		lead := s.waitForLeader(1)
		from, to := s.pickMoveDrives(1, lead)
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = s.host(lead).MoveReplica(ctx, 1, from, to) }()
		s.waitUntil("the learner has its state", 10*time.Second, func() bool { return s.hasState(s.hostIndex(to), 1) })
		cancel()
		if st := s.host(lead).Status(t.Context()).Groups[1]; len(st.Members) != 4 {
			t.Fatalf("the learner was already promoted: %+v", st.Members)
		}
		s.chunkDelay = 3 * time.Second
		s.wipeKV(s.hostIndex(to), 0)
		s.moveOnLeader(1, from, to)
		if !s.hasState(s.hostIndex(to), 1) {
			t.Error("a stateless replica replaced a healthy one")
		}
		s.healAndVerify()
		s.close()
	})
}

// The learner has a slow log, which must record the learner before the snapshot reaches the KV.
func TestPowerLossAfterLearnerSnapshot(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 4, 3, 1)
		s.putKeys(1, 60)
		lead := s.waitForLeader(1)
		from, to := s.pickMoveDrives(1, lead)
		s.drives[s.hostIndex(to)].Disk.SetSyncTime(5 * time.Second)
		stop := s.startWrites(1, time.Millisecond) // write more than the leader can retain for the learner
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = s.host(lead).MoveReplica(ctx, 1, from, to) }()
		s.waitUntil("the learner has its state", time.Minute, func() bool { return s.hasState(s.hostIndex(to), 1) })
		stop()
		cancel()
		s.crash(s.hostIndex(to))
		s.start(s.hostIndex(to)) // fails the test if a replica is lost
		s.moveOnLeader(1, from, to)
		s.healAndVerify()
		s.close()
	})
}

// pickMoveDrives returns the drive of a follower in the group, and a drive without a replica of the
// group.
func (s *sim) pickMoveDrives(group uint32, lead int) (member, outside id.Drive) {
	members := s.host(lead).Status(s.t.Context()).Groups[group].Members
	for _, d := range s.drives {
		if !slices.ContainsFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID }) {
			outside = d.ID
		} else if s.hostIndex(d.ID) != lead {
			member = d.ID
		}
	}
	return member, outside
}

// A stalled leader must step down even if all other drives have declined leadership because they
// were slow.
func TestStalledLeaderTransfersToSlowDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.putKeys(1, 5)
		stop := s.startWrites(1, 20*time.Millisecond)
		seen := map[int]bool{}
		for len(seen) < 2 { // make each leader slow in turn
			lead := s.waitForLeader(1)
			if seen[lead] {
				t.Fatalf("host %d leads again", lead)
			}
			seen[lead] = true
			s.drives[lead].Disk.SetSyncTime(200 * time.Millisecond)
			s.waitUntil("leadership has moved", time.Minute, func() bool { at := s.leaderHost(1); return at >= 0 && at != lead })
			s.drives[lead].Disk.SetSyncTime(time.Millisecond)
		}
		stop()
		time.Sleep(5 * time.Second)
		lead := s.waitForLeader(1)
		s.drives[lead].Disk.SetSyncTime(5 * time.Minute)
		begin := time.Now()
		s.putKeys(1, 1)
		s.putKeys(1, 1)
		if took := time.Since(begin); took > 15*time.Second {
			t.Errorf("two writes took %s", took)
		}
		s.close()
	})
}

// truncateToLastEntry removes all records before the one that holds a group's last entry, as log
// truncation would.
func truncateToLastEntry(t *testing.T, d *replicatest.Disk, group uint32) {
	t.Helper()
	from := uint64(0)
	behind := func(segment uint64) func(raftlog.Replay) error {
		return func(replay raftlog.Replay) error {
			return d.Replay(func(pos log.Pos, kind uint8, payload []byte) error {
				if pos.Segment < segment {
					return nil
				}
				return replay(pos, kind, payload)
			})
		}
	}
	last, err := replica.LastIndexInLog(group, behind(0))
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Replay(func(pos log.Pos, _ uint8, _ []byte) error {
		if at, err := replica.LastIndexInLog(group, behind(pos.Segment)); err == nil && at == last {
			from = pos.Segment
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	l, err := d.Open(func(log.Pos, uint8, []byte) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.RemoveBefore(from), l.Close()); err != nil {
		t.Fatal(err)
	}
}

// The drive has only one uncommitted entry left, and the term of the preceding entry is unknown.
// The group needs this drive for its quorum.
func TestRefillWithOnlyUncommittedEntryInLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCustomSim(t, 1, 3, 1, 3, 1, func(s *sim) {
			for _, d := range s.drives {
				d.Disk.SegmentBytes = 1 // one record per segment
			}
		})
		s.forceLogTruncation(1)
		old := s.waitForLeader(1)
		s.isolate(old)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if _, err := s.host(old).Propose(ctx, 1, mustMarshal(putCommand("lost", "v"))); err == nil {
			t.Fatal("an entry was committed by one of three replicas")
		}
		for i, d := range s.drives {
			if i != old {
				d.Disk.SetSyncTime(300 * time.Millisecond)
			}
		}
		s.waitUntil("another host leads", 20*time.Second, func() bool { return s.leaderHost(1) >= 0 && s.leaderHost(1) != old })
		lead := s.leaderHost(1)
		s.crash(3 - old - lead) // before it receives the new leader's first entry
		s.crash(old)
		truncateToLastEntry(t, s.drives[old].Disk, 1)
		s.drives[old].KV = replicatest.NewKV()
		s.drives[lead].Disk.SetSyncTime(time.Millisecond)
		s.mu.Lock()
		s.cut, s.delay = map[[2]int]bool{}, 5*time.Millisecond
		s.mu.Unlock()
		s.cfg.Logger = testLogger(t) // bypass leaderWatch, because this drive's system group replica is lost
		s.start(old)
		s.waitUntil("the two remaining replicas commit an entry", 20*time.Second, func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := simRouter{s}.Propose(ctx, 1, mustMarshal(putCommand("k", "v")))
			return err == nil
		})
		s.waitUntil("the state is restored", 10*time.Second, func() bool { return s.hasState(old, 1) })
		s.close()
	})
}
