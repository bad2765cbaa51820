package replica_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// newStandbySim returns a sim of six hosts in which group 1 has the given number of voters and two
// standbys. It also returns the hosts of the voters, of the standbys and of neither.
func newStandbySim(t *testing.T, seed uint64, numVoters int, configure func(*sim)) (s *sim, voters, standbys, free []int) {
	s = newCustomSim(t, seed, 6, 1, numVoters, 1, configure)
	s.putKeys(1, 30)
	for range 2 {
		s.setRole(s.findFreeDrive(1), replica.Standby)
	}
	return s, s.hostsWithRole(replica.Voter), s.hostsWithRole(replica.Standby), s.hostsWithRole(replica.NoRole)
}

// setRole calls SetRole on the leader of group 1 until it succeeds.
func (s *sim) setRole(drive id.Drive, role replica.Role) {
	s.t.Helper()
	s.waitUntil(fmt.Sprintf("drive %s has role %s", drive, role), 5*time.Minute, func() bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
		defer cancel()
		return s.host(s.waitForLeader(1)).SetRole(ctx, 1, drive, role) == nil
	})
}

func (s *sim) members() []raftgroup.MemberStatus {
	return s.host(s.waitForLeader(1)).Status(s.t.Context()).Groups[1].Members
}

func (s *sim) hostsWithRole(role replica.Role) (hosts []int) {
	roles := make([]replica.Role, len(s.hosts))
	for _, m := range s.members() {
		if m.Voter {
			roles[s.hostIndex(m.Drive)] = replica.Voter
		} else if m.Standby {
			roles[s.hostIndex(m.Drive)] = replica.Standby
		}
	}
	for i := range roles {
		if roles[i] == role {
			hosts = append(hosts, i)
		}
	}
	return hosts
}

func (s *sim) checkKeys(n int) {
	s.t.Helper()
	c := s.client()
	for i := range n {
		if a, err := c.Query(s.t.Context(), 1, &metapb.Query{Key: fmt.Sprint(i)}); err != nil || parseRegister(a.GetMessage()).value != "v" {
			s.t.Fatalf("key %d: %q, %v", i, a.GetMessage(), err)
		}
	}
}

func TestStandbySurvivesRestartsAndMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, voters, standbys, free := newStandbySim(t, 1, 3, func(*sim) {})
		time.Sleep(2 * time.Minute) // an unused learner would be removed
		s.moveOnLeader(1, s.drives[voters[0]].ID, s.drives[free[0]].ID)
		for i := range s.hosts {
			s.crash(i)
			s.start(i)
		}
		s.putKeys(1, 40)
		s.waitEqual(1)
		if got := s.hostsWithRole(replica.Standby); len(got) != 2 || !slices.Equal(got, standbys) {
			t.Errorf("standbys are on hosts %v, want %v", got, standbys)
		}
		s.close()
	})
}

func TestStandbySyncsOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var syncs [6]atomic.Int64
		s, voters, standbys, _ := newStandbySim(t, 1, 1, func(s *sim) {
			s.cfg.KeepEntries, s.cfg.LogBytes = 0, 0
			for i, d := range s.drives {
				d.Disk.SegmentBytes = 1 << 20
				d.Disk.SyncTime = func() time.Duration { syncs[i].Add(1); return time.Millisecond }
			}
		})
		for i := range syncs {
			syncs[i].Store(0)
		}
		const commands = 500
		c, start := s.client(), time.Now()
		for i := range commands {
			if _, err := c.Apply(t.Context(), 1, putCommand(fmt.Sprint(i), "v")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Millisecond)
		}
		seconds := int64(time.Since(start) / time.Second)
		if n := syncs[voters[0]].Load(); n < commands {
			t.Errorf("the voter synced %d times for %d commands", n, commands)
		}
		if n := syncs[standbys[0]].Load(); n < seconds/2 || n > seconds+1 {
			t.Errorf("a standby synced %d times in %d s", n, seconds)
		}
		if lag := s.host(voters[0]).StandbyLag(1); lag == 0 || lag > 4*time.Second {
			t.Errorf("lag under load is %s", lag)
		}
		s.close()
	})
}

func TestStandbyLagCoversOfflineStandbys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, voters, standbys, _ := newStandbySim(t, 1, 1, func(*sim) {})
		lag := func() time.Duration { return s.host(voters[0]).StandbyLag(1) }
		s.crash(standbys[0])
		s.putKeys(1, 5)
		time.Sleep(time.Minute)
		if got := lag(); got != 0 {
			t.Errorf("lag with one current standby is %s", got)
		}
		s.crash(standbys[1])
		s.putKeys(1, 5)
		time.Sleep(time.Minute)
		if got := lag(); got < time.Minute {
			t.Errorf("lag a minute after the last standby stopped is %s", got)
		}
		s.crash(voters[0])
		s.start(voters[0])
		s.putKeys(1, 5)
		if got := lag(); got < time.Minute {
			t.Errorf("lag after a restart of the leader is %s", got)
		}
		s.start(standbys[0])
		s.waitUntil("the lag is zero", time.Minute, func() bool { return lag() == 0 })
		s.close()
	})
}

func TestSetRoleShrinksAndGrowsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 6, 5, 1)
		s.putKeys(1, 30)
		old, last := s.hostsWithRole(replica.Voter), s.findFreeDrive(1)
		s.setRole(last, replica.Voter)
		for n, i := range old {
			s.setRole(s.drives[i].ID, []replica.Role{replica.Standby, replica.NoRole}[n%2])
		}
		if voters, standbys := s.hostsWithRole(replica.Voter), s.hostsWithRole(replica.Standby); len(voters) != 1 || len(standbys) != 3 {
			t.Fatalf("voters %v, standbys %v", voters, standbys)
		}
		if err := s.host(s.hostIndex(last)).SetRole(t.Context(), 1, last, replica.NoRole); !kind.Is(err, kind.Conflict) {
			t.Fatalf("removing the last voter: %v", err)
		}
		for _, i := range old {
			s.setRole(s.drives[i].ID, replica.Voter)
		}
		s.setRole(last, replica.NoRole)
		if got := s.hostsWithRole(replica.Voter); !slices.Equal(got, old) {
			t.Errorf("voters are on hosts %v, want %v", got, old)
		}
		s.checkKeys(30)
		s.close()
	})
}

func TestFallbackVoterStaysOffWritePath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for fallback := range 3 {
			s := newCustomSim(t, 1, 3, 1, 3, 1, func(s *sim) {
				s.cfg.IsFallback = func(d id.Drive) bool { return d == s.drives[fallback].ID }
				s.drives[fallback].Disk.SyncTime = func() time.Duration { return 30 * time.Millisecond }
			})
			time.Sleep(2 * time.Minute)
			if s.waitForLeader(1) == fallback {
				t.Errorf("fallback host %d leads", fallback)
			}
			start := time.Now() // simulated time
			s.putKeys(1, 100)
			if each := time.Since(start) / 100; each > 15*time.Millisecond {
				t.Errorf("with fallback host %d, a command takes %s", fallback, each)
			}
			s.close()
		}
	})
}

// All voters are lost while clients write and roles change. The newest standby takes over, and has
// every command that is older than its lag.
func TestForceQuorumFromStandby(t *testing.T) {
	for seed := range uint64(scaleForShort(24)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			if seed >= 2 {
				slowtest.Integration(t)
			}
			synctest.Test(t, func(t *testing.T) { testForceQuorumFromStandby(t, seed) })
		})
	}
}

func testForceQuorumFromStandby(t *testing.T, seed uint64) {
	s, voters, standbys, free := newStandbySim(t, seed, 1+2*int(seed%2), allowLosses)
	if seed%3 == 0 {
		s.crash(standbys[0])
	}
	s.putKeys(1, 40)
	time.Sleep(3 * time.Second)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for c := s.client(); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			_, _ = c.Apply(ctx, 1, putCommand("late", "v"))
		}
	})
	if leader := s.host(s.waitForLeader(1)); seed%4 >= 2 { // may leave a joint configuration in the log
		wg.Go(func() { _ = leader.MoveReplica(ctx, 1, s.drives[voters[0]].ID, s.drives[free[0]].ID) })
	}
	time.Sleep(s.randDuration(time.Second))
	for _, i := range append(voters, free[0]) {
		s.crash(i)
	}
	cancel()
	wg.Wait()
	time.Sleep(30 * time.Second)
	s.forceQuorum(1, false)
	if seed%5 == 1 { // the survivors lose power during the promotion
		time.Sleep(s.randDuration(400 * time.Millisecond))
		for _, i := range standbys {
			if s.host(i) != nil {
				s.crash(i)
				s.start(i)
			}
		}
	}
	s.waitUntil("the group has a leader", 30*time.Second, func() bool { return s.leaderHost(1) >= 0 })
	s.checkKeys(40)
	s.putKeys(1, 50)
	if seed%3 == 0 { // the abandoned standby must not rejoin
		s.start(standbys[0])
		s.waitUntil("the abandoned standby is removed", time.Minute, func() bool { return !s.hasReplicas(standbys[0]) })
	}
	s.close()
}

func TestOneFullMetadataDriveMakesGroupFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full, metadata atomic.Int32
		full.Store(-1)
		s := newCustomSim(t, 1, 3, 1, 3, 1, func(s *sim) {
			s.cfg.IsFull = func(d id.Drive) bool { return s.hostIndex(d) == int(full.Load()) }
			s.cfg.IsMetadata = func(id.Drive) bool { return metadata.Load() == 1 }
		})
		leader := s.waitForLeader(1)
		full.Store(int32(leader+1) % 3)
		for isMetadata := range int32(2) {
			metadata.Store(isMetadata)
			time.Sleep(2 * time.Second)
			if got := s.host(leader).IsFull(1); got != (isMetadata == 1) {
				t.Errorf("metadata drive = %d: IsFull = %t", isMetadata, got)
			}
		}
		s.close()
	})
}

func TestSetRoleRemovesDeadVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 6, 5, 1)
		s.putKeys(1, 30)
		voters := s.hostsWithRole(replica.Voter)
		s.crash(voters[0])
		s.crash(voters[1])
		time.Sleep(time.Minute)
		if err := s.host(s.waitForLeader(1)).SetRole(t.Context(), 1, s.drives[voters[2]].ID, replica.NoRole); !kind.Is(err, kind.Conflict) {
			t.Fatalf("removing a healthy voter: %v", err)
		}
		s.setRole(s.drives[voters[0]].ID, replica.NoRole)
		s.setRole(s.drives[voters[1]].ID, replica.NoRole)
		s.crash(voters[2]) // three voters tolerate this, unlike the five before
		s.checkKeys(30)
		s.close()
	})
}

func TestCancelMoveRemovesOnlyTheLearner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _, free := newStandbySim(t, 1, 3, func(*sim) {})
		s.crash(free[0])
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		leader := s.host(s.waitForLeader(1))
		if err := leader.SetRole(ctx, 1, s.drives[free[0]].ID, replica.Voter); err == nil || len(s.members()) != 6 {
			t.Fatalf("adding a voter on a crashed host: %v; members: %+v", err, s.members())
		}
		err := leader.CancelMove(t.Context(), 1)
		if err != nil || len(s.members()) != 5 || len(s.hostsWithRole(replica.Standby)) != 2 || len(s.hostsWithRole(replica.Voter)) != 3 {
			t.Errorf("error %v; members: %+v", err, s.members())
		}
		s.close()
	})
}
