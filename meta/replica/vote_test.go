package replica_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/replicatest"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// recordingTransport is a Transport that records Raft messages instead of delivering them.
type recordingTransport struct{ sent chan *pb.Message }

func (r recordingTransport) Send(msgs []replica.Message) {
	for _, m := range msgs {
		if m.Raft != nil {
			r.sent <- m.Raft
		}
	}
}

func (r recordingTransport) Stream(context.Context, replica.SnapshotHeader, func() ([]byte, error)) error {
	return errors.New("nowhere")
}

// mustRequestVote requests a vote from the replica with raft ID 1, and fails the test if there is
// no response.
func mustRequestVote(t *testing.T, h *replica.Host, r recordingTransport, drives []*replicatest.Drive, candidate, term uint64) (granted bool) {
	t.Helper()
	granted, answered := requestVote(h, r, drives, candidate, term)
	if !answered {
		t.Fatal("no response to the vote request")
	}
	return granted
}

// requestVote is like mustRequestVote, but reports whether the replica responded.
func requestVote(h *replica.Host, r recordingTransport, drives []*replicatest.Drive, candidate, term uint64) (granted, answered bool) {
	h.Deliver([]replica.Message{{
		Group: 0, From: drives[candidate-1].ID, To: drives[0].ID,
		Raft: &pb.Message{
			Type: pb.MsgVote.Enum(), From: new(candidate), To: new(uint64(1)), Term: new(term), Index: new(uint64(1)), LogTerm: new(uint64(1)),
		},
	}})
	deadline := time.After(5 * time.Second)
	for {
		select {
		case m := <-r.sent:
			if m.GetType() == pb.MsgVoteResp && m.GetTo() == candidate {
				return !m.GetReject(), true
			}
		case <-deadline:
			return false, false
		}
	}
}

// After a crash, the disk may have lost acknowledged entries, so the replica lets the others elect
// a leader first.
func TestCrashedReplicaDelaysVoting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := testDrives(3)
		cfg := testConfig(t, 1, drives[0])
		cfg.Bootstrap = newBootstrap(3, drives)
		r := recordingTransport{make(chan *pb.Message, 10000)}
		cfg.Transport = r
		h, err := replica.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		simulatePowerLoss(h, drives[0])
		for len(r.sent) > 0 {
			<-r.sent
		}
		cfg.Drives[0].Crashed = true
		if h, err = replica.Open(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		h.Deliver([]replica.Message{{Group: 0, From: drives[1].ID, To: drives[0].ID, Raft: &pb.Message{
			Type: pb.MsgVote.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(uint64(10)), Index: new(uint64(1)), LogTerm: new(uint64(1)),
		}}})
		for {
			m := <-r.sent
			if after := time.Since(began); after < 2*time.Second {
				t.Errorf("%s after %s", m.GetType(), after)
			} else if m.GetType() == pb.MsgPreVote {
				break // the replica campaigns once the delay is over
			}
		}
		if !mustRequestVote(t, h, r, drives, 2, 10) {
			t.Error("the replica does not vote after the delay")
		}
		simulatePowerLoss(h, drives[0])
	})
}

func TestVoteSurvivesPowerLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := testDrives(3)
		cfg := testConfig(t, 1, drives[0])
		cfg.Bootstrap = newBootstrap(3, drives)
		r := recordingTransport{make(chan *pb.Message, 10000)}
		cfg.Transport = r
		for round := range uint64(5) {
			h, err := replica.Open(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			term := 10 + round
			if !mustRequestVote(t, h, r, drives, 2, term) {
				t.Errorf("term %d: the first candidate was refused", term)
			}
			simulatePowerLoss(h, drives[0])
			if h, err = replica.Open(t.Context(), cfg); err != nil {
				t.Fatal(err)
			}
			if mustRequestVote(t, h, r, drives, 3, term) {
				t.Errorf("term %d: voted twice", term)
			}
			if !mustRequestVote(t, h, r, drives, 2, term) {
				t.Errorf("term %d: the repeated request from the first candidate was denied", term)
			}
			simulatePowerLoss(h, drives[0])
		}
	})
}

// Even the first read must see all acknowledged writes, although no other member can supply the
// commit index.
func TestSoleVoterReadsAcknowledgedWritesAfterPowerLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 1, 1, 1)
		s.drives[0].Disk.SetSyncTime(50 * time.Millisecond)
		s.putKeys(1, 5)
		if _, err := s.client().Apply(t.Context(), 1, putCommand("k", "newest")); err != nil {
			t.Fatal(err)
		}
		s.crash(0)
		s.start(0)
		var a *metapb.Answer
		s.waitUntil("the query succeeds", 5*time.Second, func() (ok bool) {
			var err error
			if a, err = s.host(0).Query(t.Context(), 1, &metapb.Query{Key: "k"}); err != nil && !kind.Is(err, kind.NotLeader) {
				t.Fatal(err)
			}
			return err == nil
		})
		if got := parseRegister(a.GetMessage()).value; got != "newest" {
			t.Errorf("read %q", got)
		}
		s.close()
	})
}
