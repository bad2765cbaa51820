package replica_test

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/meta/client"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// Persisting a candidate's own vote takes longer than the election timeout here. The candidate must
// not restart the election each time.
func TestElectionSucceedsOnSlowDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCustomSim(t, 1, 3, 1, 3, 8, func(s *sim) {
			for _, d := range s.drives {
				d.Disk.SyncTime = func() time.Duration { return 1500 * time.Millisecond }
			}
		})
		time.Sleep(20 * time.Second)
		led, looks := 0, 0
		for range 200 {
			time.Sleep(300 * time.Millisecond)
			for g := range s.cfg.Groups + 1 {
				looks++
				if s.leaderHost(g) >= 0 {
					led++
				}
			}
		}
		// Election timeouts are random, so the share varies from about 70% to 99%. It is 10% if the
		// election timer is not paused.
		if led < looks/2 {
			t.Errorf("a group had a leader in only %d of %d checks", led, looks)
		}
		s.close()
	})
}

// Leadership must move before requests time out, even if a follower's disk hangs too or the group
// is idle.
func TestGroupStaysAvailableWhenLeaderDiskHangs(t *testing.T) {
	for _, more := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, 3+2*more, 3+2*more, 8)
			c, err := client.New(client.Config{Host: simRouter{s}})
			if err != nil {
				t.Fatal(err)
			}
			s.putKeys(1, 5)
			at := s.waitForLeader(1)
			var idle uint32 // an idle group with the same leader
			for g := range s.cfg.Groups + 1 {
				if g != 1 && s.waitForLeader(g) == at {
					idle = g
				}
			}
			for i := range 1 + more {
				s.hangDisks((at+i)%len(s.hosts), time.Minute)
			}
			begin := time.Now()
			var waiting sync.WaitGroup
			for i, f := range []func() error{
				func() error { _, err := c.Apply(t.Context(), 1, putCommand("x", "v")); return err },
				func() error { _, err := c.Query(t.Context(), 1, &metapb.Query{Key: "x"}); return err },
			} {
				waiting.Go(func() {
					// the read starts when the write is committed but not applied
					time.Sleep(time.Duration(i) * time.Second)
					if err := f(); err != nil {
						t.Errorf("with %d hung disks, after %v: %v", 1+more, time.Since(begin), err)
					}
				})
			}
			waiting.Wait()
			s.waitUntil("the idle group has a new leader too", 3*time.Second, func() bool { return s.leaderHost(idle) != at })
		})
	}
}

// Reads of new data would have to wait for the leader's slow disk. Leadership returns once the disk
// is as fast as the others.
func TestSlowDiskTransfersLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.putKeys(1, 5)
		time.Sleep(2 * time.Minute) // wait until the preferred voter leads
		at := s.waitForLeader(1)
		s.drives[at].Disk.SetSyncTime(200 * time.Millisecond)
		write := func() bool { s.putKeys(1, 1); return s.waitForLeader(1) != at }
		s.waitUntil("another host leads", 5*time.Second, write)
		for range 300 {
			time.Sleep(500 * time.Millisecond)
			if !write() {
				t.Fatal("the group came back to the slow disk")
			}
		}
		s.drives[at].Disk.SetSyncTime(0)
		time.Sleep(8 * time.Minute)
		s.waitUntil("the original host leads again", 3*time.Minute, func() bool { time.Sleep(time.Second); return !write() })
		s.close()
	})
}

// The other disks have recovered, but their declines are still in effect.
func TestLastDiskToBecomeSlowTransfersLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		for range 3 {
			at := s.waitForLeader(1)
			s.drives[at].Disk.SetSyncTime(200 * time.Millisecond)
			moved := func() bool { s.putKeys(1, 1); return s.waitForLeader(1) != at }
			s.waitUntil("another host leads", 30*time.Second, moved)
			time.Sleep(15 * time.Second)
			if !moved() {
				t.Fatal("the group came back to the slow disk")
			}
			s.drives[at].Disk.SetSyncTime(0)
		}
		s.close()
	})
}

// A leadership transfer would not help if all disks are equally slow.
func TestLeaderStaysWhenAllDisksAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCustomSim(t, 1, 3, 1, 3, 1, func(s *sim) {
			for _, d := range s.drives {
				d.Disk.SyncTime = func() time.Duration { return 150*time.Millisecond + s.randDuration(50*time.Millisecond) }
			}
		})
		// Slow syncs let the first campaigns overlap, so the first leader may last less than a
		// second.
		time.Sleep(2 * time.Minute) // wait until the preferred voter leads
		at := s.waitForLeader(1)
		for range 200 {
			s.putKeys(1, 1)
			if now := s.waitForLeader(1); now != at {
				t.Fatalf("host %d leads, no longer %d", now, at)
			}
		}
		s.close()
	})
}

// The hung disk holds either the replica being moved or one that stays. In both cases that replica
// still responds to heartbeats.
func TestMoveCompletesWhileDiskHangs(t *testing.T) {
	for _, stays := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 3, 6, 5, 1)
			s.putKeys(1, 5)
			at := s.waitForLeader(1)
			members := s.host(at).Status(t.Context()).Groups[1].Members
			place := func(d id.Drive) int {
				return slices.IndexFunc(s.drives, func(x *replicatest.Drive) bool { return x.ID == d })
			}
			voters := slices.DeleteFunc(members, func(m raftgroup.MemberStatus) bool { return place(m.Drive) == at })
			free := slices.IndexFunc(s.drives, func(d *replicatest.Drive) bool {
				return d.ID != s.drives[at].ID && !slices.ContainsFunc(voters, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID })
			})
			from := voters[0].Drive
			if s.hangDisks(place(from), 30*time.Second); stays {
				from = voters[1].Drive
			}
			begin := time.Now()
			s.moveOnLeader(1, from, s.drives[free].ID)
			if took := time.Since(begin); took > 15*time.Second {
				t.Errorf("a move took %v", took)
			}
		})
	}
}
