package replica_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
)

// moveInProgress is a group of three replicas with a move running on its leader.
type midway struct {
	*sim
	lead     int
	from, to id.Drive
	ended    chan error
}

// startMove starts to move a follower to the empty drive, over a slow network.
func beginMove(t *testing.T, seed uint64) *midway {
	s := newSim(t, seed, 4, 3, 1)
	s.put(1, 60) // more entries than the log retains, so the move needs a snapshot
	time.Sleep(3 * time.Second)
	m := &midway{sim: s, lead: s.waitLeads(1), ended: make(chan error, 1)}
	members := m.members()
	for _, d := range s.drives {
		switch {
		case !slices.ContainsFunc(members, func(m replica.MemberStatus) bool { return m.Drive == d.ID }):
			m.to = d.ID
		case s.at(d.ID) != m.lead:
			m.from = d.ID
		}
	}
	s.mu.Lock()
	s.delay = 10 * time.Millisecond
	s.mu.Unlock()
	for _, d := range s.of(s.at(m.to)) {
		d.Disk.SyncTime = func() time.Duration { return 50 * time.Millisecond }
	}
	go func() { m.ended <- s.host(m.lead).MoveReplica(t.Context(), 1, m.from, m.to) }()
	return m
}

func (m *midway) members() []replica.MemberStatus {
	return m.host(m.waitLeads(1)).Status(m.t.Context()).Groups[1].Members
}

// waitForTarget waits until the member on the target drive satisfies cond, and returns its raft ID.
func (m *midway) learner(what string, is func(replica.MemberStatus) bool) (raftID uint64) {
	m.t.Helper()
	m.wait(what, 20*time.Second, func() bool {
		for _, member := range m.host(m.lead).Status(m.t.Context()).Groups[1].Members {
			if member.Drive == m.to && is(member) {
				raftID = member.RaftID
				return true
			}
		}
		return false
	})
	return raftID
}

// uninvolvedDrive returns the drive that is neither the old leader's nor part of the move.
func (m *midway) third() id.Drive {
	for _, d := range m.drives {
		if m.at(d.ID) != m.lead && d.ID != m.from && d.ID != m.to {
			return d.ID
		}
	}
	return id.Drive{}
}

// transferLeadership makes the given drive the leader.
func (m *midway) handOver(to id.Drive) {
	m.t.Helper()
	m.wait("leadership has moved", 20*time.Second, func() bool {
		now := m.waitLeads(1)
		if now != m.at(to) {
			m.host(now).TransferTo(1, to)
		}
		return now == m.at(to)
	})
}

// At any stage of a move, a new leader must resume with the existing learner without waiting for a
// timeout.
func TestAMoveIsTakenOverByTheNextLeader(t *testing.T) {
	stages := map[string]func(replica.MemberStatus) bool{
		"learner is empty":      func(m replica.MemberStatus) bool { return !m.Voter },
		"learner has state":     func(m replica.MemberStatus) bool { return !m.Voter && m.Match > 1 },
		"learner is promoted":   func(m replica.MemberStatus) bool { return m.Voter },
		"learner host restarts": func(m replica.MemberStatus) bool { return !m.Voter && m.Match > 1 },
		"source becomes leader": func(m replica.MemberStatus) bool { return !m.Voter && m.Match > 1 },
	}
	for what, is := range stages {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := beginMove(t, 50)
				learner := m.learner(what, is)
				switch what {
				case "learner host restarts":
					m.crash(m.at(m.to))
					m.start(m.at(m.to))
				case "source becomes leader":
					m.handOver(m.from)
				}
				m.handOver(m.third())
				if err := <-m.ended; !kind.Is(err, kind.NotLeader) {
					t.Fatalf("the move at the old leader ended with %v", err)
				}
				begin := time.Now()
				m.moveAnywhere(1, m.from, m.to)
				if took := time.Since(begin); took > 5*time.Second {
					t.Errorf("the new leader took %v to complete the move", took)
				}
				for _, member := range m.members() {
					if member.Drive == m.from || member.Drive == m.to && (member.RaftID != learner || !member.Voter) {
						t.Errorf("the learner was replica %d; in the end: %+v", learner, m.members())
					}
				}
				m.settle()
				m.close()
			})
		})
	}
}
