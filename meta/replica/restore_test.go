package replica_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/replicatest"
	"holdfast/meta/replica"
)

func TestStatelessVotersAreRefilledFromStandby(t *testing.T) {
	for _, numVoters := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			s, voters, standbys, _ := newStandbySim(t, 1, numVoters, func(*sim) {})
			s.forceLogTruncation(1)
			for _, i := range standbys {
				s.isolate(i)
			}
			mustPut(t, s.host(s.waitForLeader(1)), 1, "300", "v") // only in the logs of the voters
			for _, i := range voters {
				s.crash(i)
			}
			for _, i := range voters {
				s.wipeKV(i, time.Millisecond)
			}
			s.mu.Lock()
			clear(s.cut)
			s.mu.Unlock()
			s.waitUntil("the group has a leader", 30*time.Second, func() bool { return s.leaderHost(1) >= 0 })
			s.checkKeys(301)
		})
	}
}

// The log of a stateless replica without a leader may be the last copy of its entries.
func TestLeaderlessReplicaKeepsLogBeyondSizeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 1, 1, 1)
		s.forceLogTruncation(1)
		s.cfg.LogBytes = 256
		s.crash(0)
		s.drives[0].KV = replicatest.NewKV()
		s.cfg.KeepEntries = 1
		s.start(0)
		before := s.host(0).Status(t.Context()).Groups[1].Replicas[0]
		time.Sleep(time.Minute)
		if after := s.host(0).Status(t.Context()).Groups[1].Replicas[0]; !after.Stateless || after.First != before.First {
			t.Errorf("the replica was %+v, and is %+v", before, after)
		}
	})
}

// All logs are lost. The power fails at a different moment of the rollback in each run.
func TestRollbackSurvivesPowerLoss(t *testing.T) {
	for seed := range uint64(scaleForShort(12)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testRollback(t, seed) })
		})
	}
}

func testRollback(t *testing.T, seed uint64) {
	s := newCustomSim(t, seed, 3, 1, 3, 1, func(s *sim) { s.cfg.Logger = testLogger(t) })
	s.putKeys(1, 30)
	s.waitEqual(1)
	s.drives[0].KV.Flush(t.Context(), s.drives[0].KV.Begin(false).Version())
	for i := range 3 {
		s.crash(i)
	}
	s.drives[0].KV.AutoFlush, s.drives[0].KV.FlushTime = 1+seed%2*1000, 3*time.Millisecond
	for i := range 2 { // the third replica returns later with its old log
		s.drives[i].Disk = replicatest.NewDisk()
		s.drives[i].Disk.SetSyncTime(3 * time.Millisecond)
		s.start(i)
	}
	rollBack := func() {
		old := s.host(0).Status(t.Context()).Groups[1].Replicas[0]
		for _, source := range s.host(0).Sources(t.Context())[0].Sources {
			if source.Group != 1 {
				continue
			}
			if err := s.host(0).Restore(t.Context(), replica.RestoreRequest{Source: source, MaxRaftID: old.RaftID, Recovery: newRecovery(s.drives[0].ID, s.drives[1].ID)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	rollBack()
	time.Sleep(time.Duration(seed) * 1500 * time.Microsecond)
	s.crash(0)
	s.start(0)
	rollBack() // finds no source if the first attempt was durable
	s.start(2)
	s.waitForLeader(1)
	s.checkKeys(30)
	s.grow(3)
	s.waitEqual(1)
	s.crash(0)
	s.checkKeys(30)
}

// findSource returns the first source of a group on host 0.
func (s *sim) findSource(group uint32) replica.Source {
	s.t.Helper()
	for _, source := range s.host(0).Sources(s.t.Context())[0].Sources {
		if source.Group == group {
			return source
		}
	}
	s.t.Fatalf("group %d has no source", group)
	return replica.Source{}
}

// A rollback to an older source would replace the state that could not be read.
func TestUnreadableDatabaseCountsAsUnsearched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCustomSim(t, 1, 1, 1, 1, 1, func(s *sim) { s.cfg.Logger = testLogger(t) })
		s.putKeys(1, 30)
		s.drives[0].KV.Flush(t.Context(), s.drives[0].KV.Begin(false).Version())
		s.crash(0)
		s.drives[0].Disk = replicatest.NewDisk()
		s.start(0)
		s.drives[0].KV.Corrupt(errors.New("input/output error"))
		if found := s.host(0).Sources(t.Context()); len(found) > 0 {
			t.Errorf("the drive counts as searched: %+v", found)
		}
		s.drives[0].KV.Corrupt(nil)
		if source := s.findSource(1); source.Error != "" {
			t.Errorf("after the outage: %+v", source)
		}
	})
}
