package replica_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
)

// newRevivedSim returns a group that had five voters on as many hosts. Hosts 2 to 4 are down, and
// release 0.5.0 has forced a quorum without them. The group has no lineage.
func newRevivedSim(t *testing.T) *sim {
	s := newCustomSim(t, 1, 5, 1, 5, 1, func(s *sim) {
		allowLosses(s)
		s.cfg.RandomTerms = func() bool { return false }
	})
	s.putKeys(1, 5)
	s.waitEqual(1)
	for i := 2; i < 5; i++ {
		s.drives[i].KV.Flush(t.Context(), s.drives[i].KV.Begin(false).Version())
		s.crash(i)
	}
	time.Sleep(30 * time.Second)
	if err := s.host(0).ForceQuorumAsOldRelease(s.drives[0].ID, s.drives[2].ID, s.drives[3].ID, s.drives[4].ID); err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Second) // the other survivor adopts the term
	s.restartOnly(0, 1)
	s.checkKeys(5)
	if time.Sleep(30 * time.Second); !s.hasReplicas(1) {
		t.Fatal("the second survivor was dropped before the group had grown")
	}
	s.grow(2)
	s.putKeys(1, 10)
	return s
}

// A quorum of the lost members replaces the survivors, because they do not respond.
func TestOldGenerationCannotRemoveSurvivors(t *testing.T) {
	const nextRaftID, oldTerm = 7, 9 // in the old generation
	for name, message := range map[string]func(survivor uint64) replica.Message{
		"removal notice": func(survivor uint64) replica.Message { return replica.Message{Gone: survivor} },
		"new learner": func(uint64) replica.Message {
			heartbeat := &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(uint64(3)), To: new(uint64(nextRaftID)), Term: new(uint64(oldTerm))}
			return replica.Message{Learner: true, Raft: heartbeat}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newRevivedSim(t)
				for i := range 2 {
					replicas := func() []raftgroup.ReplicaStatus { return s.host(i).Status(t.Context()).Groups[1].Replicas }
					survivor := replicas()[0].RaftID
					m := message(survivor)
					m.Group, m.From, m.To = 1, s.drives[2].ID, s.drives[i].ID
					s.host(i).Deliver([]replica.Message{m})
					time.Sleep(time.Second)
					if now := replicas(); len(now) != 1 || now[0].RaftID != survivor {
						t.Fatalf("host %d has the replicas %+v, want replica %d", i, now, survivor)
					}
				}
			})
		})
	}
}

// hasReplicas reports whether any of the hosts has a replica of group 1.
func (s *sim) hasReplicas(hosts ...int) bool {
	return slices.ContainsFunc(hosts, func(i int) bool { return len(s.host(i).Status(s.t.Context()).Groups[1].Replicas) > 0 })
}

func TestMembersLostInOldReleaseAreQuarantined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRevivedSim(t)
		for i := 2; i < 5; i++ {
			s.start(i)
		}
		s.expectQuarantined(2, 3, 4)
		s.checkKeys(10)
	})
}

// The lost members reach only a survivor that has no state, and so does not know that they were removed.
func TestLostMembersDoNotAdoptNewGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRevivedSim(t)
		s.forceLogTruncation(1)
		lead := s.waitForLeader(1)
		s.isolate(lead)
		s.wipeKV(1-lead, time.Millisecond)
		for i := 2; i < 5; i++ {
			s.start(i)
		}
		time.Sleep(10 * time.Second)
		for i := 2; i < 5; i++ {
			if term := s.host(i).Status(t.Context()).Groups[1].Replicas[0].Term; term >= 1<<20 {
				t.Errorf("the lost member on host %d has term %d", i, term)
			}
		}
	})
}

// The copy predates a forced quorum, so the rollback does not know its terms and raft IDs.
func TestRollbackSupersedesForcedQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newRevivedSim(t)
		forced := s.host(s.waitForLeader(1)).Status(t.Context()).Groups[1]
		s.crash(0)
		s.crash(1)
		s.drives[2].Disk, s.cfg.Logger = replicatest.NewDisk(), testLogger(t) // the missing log is expected
		s.start(2)
		for _, source := range s.host(2).Sources(t.Context())[0].Sources {
			if source.Group != 1 {
				continue
			}
			if err := s.host(2).Restore(t.Context(), replica.RestoreRequest{Source: source, MaxRaftID: 5, Recovery: newRecovery()}); err != nil {
				t.Fatal(err)
			}
		}
		now, last := s.host(s.waitForLeader(1)).Status(t.Context()).Groups[1], forced.Members[len(forced.Members)-1]
		if history.Generation(now.Term) <= history.Generation(forced.Term) || now.Members[0].RaftID <= last.RaftID {
			t.Errorf("term %d and raft ID %d follow term %d and raft ID %d", now.Term, now.Members[0].RaftID, forced.Term, last.RaftID)
		}
	})
}

func TestLeaderServesNoRequestsWhileSuperseded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.putKeys(1, 5)
		old := s.waitForLeader(1)
		for i := range 3 {
			s.host(i).SetRemoteTerm(1, 1<<63)
		}
		s.crash(old)
		time.Sleep(10 * time.Second) // the next leader is elected while it is superseded
		s.host((old+1)%3).SetRemoteTerm(1, 0)
		s.host((old+2)%3).SetRemoteTerm(1, 0)
		h := s.host(s.waitForLeader(1))
		for _, test := range []struct {
			remoteTerm uint64
			want       error
		}{{h.Term(1), nil}, {h.Term(1) + 1, replica.ErrNotLeader}, {0, nil}} {
			h.SetRemoteTerm(1, test.remoteTerm)
			if _, err := h.Propose(t.Context(), 1, mustMarshal(putCommand("k", "v"))); !errors.Is(err, test.want) {
				t.Errorf("remote term %d: Propose = %v, want %v", test.remoteTerm, err, test.want)
			}
			if g := h.Status(t.Context()).Groups[1]; g.Leader.IsZero() != (test.want != nil) {
				t.Errorf("remote term %d: the status has the leader %s", test.remoteTerm, g.Leader)
			}
		}
	})
}

// A server restarts with two drives that were declared lost. Their replicas campaign before the
// survivor does.
func TestLostDrivesOfSameHostDoNotLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCustomSim(t, 1, 1, 3, 3, 1, allowLosses)
		s.putKeys(1, 5)
		s.waitEqual(1)
		survivor, lost := s.drives[2], []id.Drive{s.drives[0].ID, s.drives[1].ID}
		if err := errors.Join(s.host(0).RemoveDrive(lost[0]), s.host(0).RemoveDrive(lost[1])); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if err := s.host(0).Restore(t.Context(), forceRequest(survivor.ID)); err != nil {
			t.Fatal(err)
		}
		s.putKeys(1, 10)
		s.crash(0)
		s.start(0)
		for range 200 {
			if term := s.host(0).Term(1); term != 0 && history.Generation(term) == 0 {
				t.Fatalf("a lost replica leads in term %d", term)
			}
			time.Sleep(50 * time.Millisecond)
		}
		s.checkKeys(10)
		time.Sleep(time.Minute)
		if left := s.host(0).Status(t.Context()).Groups[1].Replicas; len(left) != 1 || left[0].Drive != survivor.ID {
			t.Errorf("replicas: %+v, want only the survivor", left)
		}
	})
}
