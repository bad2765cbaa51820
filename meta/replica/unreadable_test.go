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
	"holdfast/internal/testsupport/replicatest"
	"holdfast/meta/fsm"
	"holdfast/meta/raftgroup"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// The leader fails permanently, and another replica reports that it cannot read its tables. The
// group needs that replica's log and vote for its quorum. The replica must not be replaced, and
// recovers once it has new tables.
func TestUnreadableReplicaIsKeptForQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 3, 3, 1)
		s.forceLogTruncation(1)
		dead := s.waitForLeader(1)
		s.crash(dead)
		lead := s.waitForLeader(1) // the new leader initially considers the failed member active
		bad := 3 - dead - lead
		from, to := s.memberOnHost(1, bad), s.memberOnHost(1, lead)
		s.host(lead).Deliver([]replica.Message{{
			Group: 1, From: from.Drive, To: to.Drive, Control: &replica.Control{Kind: replica.ReplicaLost, From: from.RaftID, To: to.RaftID},
		}})
		s.waitUntil("the replica is reported as lost", time.Second, func() bool { m := s.memberOnHost(1, bad); return m.Lost })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.host(lead).MoveReplica(ctx, 1, from.Drive, from.Drive); err == nil {
			t.Error("the replica was replaced")
		}
		s.putKeys(1, 1)
		s.wipeKV(bad, 0)
		s.waitUntil("the replica is ready", 20*time.Second, func() bool { m := s.memberOnHost(1, bad); return m.Ready() })
		s.close()
	})
}

// If the tables are corrupt, the node reopens the drive and the replica continues as the same
// member. It must not be reported as lost, or repair would start to replace it. A replica with
// intact tables and invalid state is lost, because reopening would not help.
func TestReplicaWithCorruptTablesIsNotLost(t *testing.T) {
	for name, tables := range map[string]bool{"corrupt tables": true, "invalid state": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newCustomSim(t, 1, 3, 1, 3, 1, func(s *sim) {
					s.cfg.Answer = func(fsm.Reader, uint32, *metapb.Query) (*metapb.Answer, error) { return nil, fsm.ErrCorrupt }
				})
				time.Sleep(5 * time.Second) // wait until all entries are applied
				bad := s.waitForLeader(1)
				before := s.memberOnHost(1, bad)
				// delay writes, which would hit the corruption and take the drive offline
				s.drives[bad].KV.CommitTime = 5 * time.Second
				s.setLatency(func(int, int) time.Duration { return 20 * time.Millisecond })
				if tables {
					s.drives[bad].KV.Corrupt(errors.New("table block checksum mismatch"))
				}
				if _, err := s.host(bad).Query(t.Context(), 1, &metapb.Query{}); err == nil {
					t.Fatal("the query succeeded")
				}
				lost := map[bool]bool{} // keyed by whether the reporting leader is on another host
				for range 1000 {
					for i := range s.hosts {
						// only a leader reports members
						for _, m := range s.host(i).Status(t.Context()).Groups[1].Members {
							lost[i != bad] = lost[i != bad] || m.Lost
						}
					}
					time.Sleep(10 * time.Millisecond)
				}
				if want := map[bool]bool{false: !tables, true: !tables}; !maps.Equal(lost, want) {
					t.Fatalf("reported as lost, keyed by whether the leader was remote: got %v, want %v", lost, want)
				}
				if tables {
					s.wipeKV(bad, 0)
					s.waitUntil("the replica is ready", 20*time.Second, func() bool { m := s.memberOnHost(1, bad); return m.Ready() && m.RaftID == before.RaftID })
				}
				s.close()
			})
		})
	}
}

// A failed drive may be reopened, so its replicas must not be reported as lost, even while its
// applier is still finishing.
func TestReplicasOnFailingDriveAreNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newMultiDriveSim(t, 1, 1, 3, 3, 1)
		time.Sleep(5 * time.Second)
		status := func() raftgroup.GroupStatus { return s.host(0).Status(t.Context()).Groups[1] }
		bad := s.drives[slices.IndexFunc(s.drives, func(d *replicatest.Drive) bool { return d.ID != status().Leader })]
		bad.KV.CommitTime = 5 * time.Second
		s.putKeys(1, 1)
		time.Sleep(time.Second) // the applier is now busy with that entry
		bad.Disk.Crash()
		s.putKeys(1, 1)
		missed := false
		for range 1000 {
			for _, m := range status().Members {
				if missed = missed || !m.Active; m.Lost {
					t.Fatalf("member is reported as lost: %+v", m)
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

// Clients must get a retryable error until the metadata is rebuilt.
func TestCorruptionOnAllReplicasReturnsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCustomSim(t, 1, 3, 1, 3, 1, func(s *sim) {
			s.cfg.Answer = func(fsm.Reader, uint32, *metapb.Query) (*metapb.Answer, error) {
				return nil, errors.New("a block cannot be read")
			}
		})
		s.waitForLeader(1)
		seen := map[kind.Kind]bool{}
		for range 100 {
			if lead := s.leaderHost(1); lead >= 0 {
				_, err := s.host(lead).Query(t.Context(), 1, &metapb.Query{})
				seen[kind.Of(err)] = true
			}
			time.Sleep(100 * time.Millisecond)
		}
		if !seen[kind.Unavailable] || seen[kind.Unknown] {
			t.Errorf("unexpected error kinds %v", seen)
		}
		s.close()
	})
}
