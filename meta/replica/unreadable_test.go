package replica_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/fsm"
	"holdfast/meta/replica"
	"holdfast/meta/replica/replicatest"
	"holdfast/proto/metapb"
)

// TestAnUnreadableReplicaIsNeededBesideADeadOne: a leader dies for good, and another replica says that it cannot read its tables. It still has its
// log and its vote, without which the group has no majority. So it must not be replaced, and goes on when it has new tables.
func TestAnUnreadableReplicaIsNeededBesideADeadOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.cutLogs(1)
		dead := s.waitLeads(1)
		s.crash(dead)
		lead := s.waitLeads(1) // it takes the dead one for well at first
		bad := 3 - dead - lead
		from, to := s.memberOn(1, bad), s.memberOn(1, lead)
		s.host(lead).Deliver([]replica.Message{{
			Group: 1, From: from.Drive, To: to.Drive, Control: &replica.Control{Kind: replica.ReplicaLost, From: from.RaftID, To: to.RaftID},
		}})
		s.wait("it counts as lost", time.Second, func() bool { m := s.memberOn(1, bad); return m.Lost })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.host(lead).MoveReplica(ctx, 1, from.Drive, from.Drive); err == nil {
			t.Error("it was replaced")
		}
		s.put(1, 1)
		s.loseTablesOf(bad, 0)
		s.wait("it is well", 20*time.Second, func() bool { m := s.memberOn(1, bad); return m.Well() })
		s.close()
	})
}

// TestAReplicaWithDamagedTablesIsNotLost: its node opens the drive again, and it goes on as the same member. Were it lost, repair would
// begin a successor meanwhile. One whose tables are sound, and whose state makes no sense, is lost: to open its drive again would not help.
func TestAReplicaWithDamagedTablesIsNotLost(t *testing.T) {
	for name, tables := range map[string]bool{"damaged tables": true, "a state that makes no sense": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSimWith(t, 1, 3, 1, 3, 1, func(s *sim) {
					s.cfg.Answer = func(fsm.Reader, uint32, *metapb.Query) (*metapb.Answer, error) { return nil, fsm.ErrDamaged }
				})
				time.Sleep(5 * time.Second) // all is applied
				bad := s.waitLeads(1)
				before := s.memberOn(1, bad)
				s.drives[bad].KV.CommitTime = 5 * time.Second // a write that meets the damage takes the drive out
				s.lateness(func(int, int) time.Duration { return 20 * time.Millisecond })
				if tables {
					s.drives[bad].KV.Damage(errors.New("a block of a table has a wrong checksum"))
				}
				if _, err := s.host(bad).Ask(t.Context(), 1, &metapb.Query{}); err == nil {
					t.Fatal("it answers")
				}
				lost := map[bool]bool{} // by whether another says so
				for range 1000 {
					for i := range s.hosts {
						for _, m := range s.host(i).Status(t.Context()).Groups[1].Members { // of a leader
							lost[i != bad] = lost[i != bad] || m.Lost
						}
					}
					time.Sleep(10 * time.Millisecond)
				}
				if want := map[bool]bool{false: !tables, true: !tables}; !maps.Equal(lost, want) {
					t.Fatalf("it was lost, by whether another led: %v; want %v", lost, want)
				}
				if tables {
					s.loseTablesOf(bad, 0)
					s.wait("it is well", 20*time.Second, func() bool { m := s.memberOn(1, bad); return m.Well() && m.RaftID == before.RaftID })
				}
				s.close()
			})
		})
	}
}

// TestTheReplicasOfAFailingDriveAreNotLost, not even while its applier ends its work: the drive may be opened again.
func TestTheReplicasOfAFailingDriveAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimOf(t, 1, 1, 3, 3, 1)
		time.Sleep(5 * time.Second)
		status := func() replica.GroupStatus { return s.host(0).Status(t.Context()).Groups[1] }
		bad := s.drives[slices.IndexFunc(s.drives, func(d *replicatest.Drive) bool { return d.ID != status().Leader })]
		bad.KV.CommitTime = 5 * time.Second
		s.put(1, 1)
		time.Sleep(time.Second) // it applies that
		bad.Disk.Crash()
		s.put(1, 1)
		missed := false
		for range 1000 {
			for _, m := range status().Members {
				if missed = missed || !m.Active; m.Lost {
					t.Fatalf("it is lost: %+v", m)
				}
			}
			time.Sleep(10 * time.Millisecond)
		}
		if !missed {
			t.Error("the drive did not fail")
		}
		s.close()
	})
}

// TestDamageEverywhereIsNoFaultOfTheRequest: clients get an answer by which they try again, until the metadata is rebuilt.
func TestDamageEverywhereIsNoFaultOfTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimWith(t, 1, 3, 1, 3, 1, func(s *sim) {
			s.cfg.Answer = func(fsm.Reader, uint32, *metapb.Query) (*metapb.Answer, error) {
				return nil, errors.New("a block cannot be read")
			}
		})
		s.waitLeads(1)
		seen := map[kind.Kind]bool{}
		for range 100 {
			if lead := s.leads(1); lead >= 0 {
				_, err := s.host(lead).Ask(t.Context(), 1, &metapb.Query{})
				seen[kind.Of(err)] = true
			}
			time.Sleep(100 * time.Millisecond)
		}
		if !seen[kind.Unavailable] || seen[kind.Unknown] {
			t.Errorf("the answers have the kinds %v", seen)
		}
		s.close()
	})
}
