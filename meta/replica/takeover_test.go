package replica_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/raftgroup"
)

// moveInProgress is a group of three replicas with a move running on its leader.
type moveInProgress struct {
	*sim
	lead     int
	from, to id.Drive
	result   chan error
}

// startMove starts to move a follower to the empty drive, over a slow network.
func startMove(t *testing.T, seed uint64) *moveInProgress {
	s := newSim(t, seed, 4, 3, 1)
	s.putKeys(1, 60) // more entries than the log retains, so the move needs a snapshot
	time.Sleep(3 * time.Second)
	m := &moveInProgress{sim: s, lead: s.waitForLeader(1), result: make(chan error, 1)}
	members := m.members()
	for _, d := range s.drives {
		switch {
		case !slices.ContainsFunc(members, func(m raftgroup.MemberStatus) bool { return m.Drive == d.ID }):
			m.to = d.ID
		case s.hostIndex(d.ID) != m.lead:
			m.from = d.ID
		}
	}
	s.mu.Lock()
	s.delay = 10 * time.Millisecond
	s.mu.Unlock()
	for _, d := range s.hostDrives(s.hostIndex(m.to)) {
		d.Disk.SyncTime = func() time.Duration { return 50 * time.Millisecond }
	}
	go func() { m.result <- s.host(m.lead).MoveReplica(t.Context(), 1, m.from, m.to) }()
	return m
}

func (m *moveInProgress) members() []raftgroup.MemberStatus {
	return m.host(m.waitForLeader(1)).Status(m.t.Context()).Groups[1].Members
}

// waitForTarget waits until the member on the target drive satisfies cond, and returns its raft ID.
func (m *moveInProgress) waitForTarget(description string, cond func(raftgroup.MemberStatus) bool) (raftID uint64) {
	m.t.Helper()
	m.waitUntil(description, 20*time.Second, func() bool {
		for _, member := range m.host(m.lead).Status(m.t.Context()).Groups[1].Members {
			if member.Drive == m.to && cond(member) {
				raftID = member.RaftID
				return true
			}
		}
		return false
	})
	return raftID
}

// uninvolvedDrive returns the drive that is neither the old leader's nor part of the move.
func (m *moveInProgress) uninvolvedDrive() id.Drive {
	for _, d := range m.drives {
		if m.hostIndex(d.ID) != m.lead && d.ID != m.from && d.ID != m.to {
			return d.ID
		}
	}
	return id.Drive{}
}

// transferLeadership makes the given drive the leader.
func (m *moveInProgress) transferLeadership(to id.Drive) {
	m.t.Helper()
	m.waitUntil("leadership has moved", 20*time.Second, func() bool {
		now := m.waitForLeader(1)
		if now != m.hostIndex(to) {
			m.host(now).TransferTo(1, to)
		}
		return now == m.hostIndex(to)
	})
}

// At any stage of a move, a new leader must resume with the existing learner without waiting for a
// timeout.
func TestNewLeaderResumesMove(t *testing.T) {
	stages := map[string]func(raftgroup.MemberStatus) bool{
		"learner is empty":      func(m raftgroup.MemberStatus) bool { return !m.Voter },
		"learner has state":     func(m raftgroup.MemberStatus) bool { return !m.Voter && m.Match > 1 },
		"learner is promoted":   func(m raftgroup.MemberStatus) bool { return m.Voter },
		"learner host restarts": func(m raftgroup.MemberStatus) bool { return !m.Voter && m.Match > 1 },
		"source becomes leader": func(m raftgroup.MemberStatus) bool { return !m.Voter && m.Match > 1 },
	}
	for what, is := range stages {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := startMove(t, 50)
				learner := m.waitForTarget(what, is)
				switch what {
				case "learner host restarts":
					m.crash(m.hostIndex(m.to))
					m.start(m.hostIndex(m.to))
				case "source becomes leader":
					m.transferLeadership(m.from)
				}
				m.transferLeadership(m.uninvolvedDrive())
				if err := <-m.result; !kind.Is(err, kind.NotLeader) {
					t.Fatalf("the move at the old leader ended with %v", err)
				}
				begin := time.Now()
				m.moveOnLeader(1, m.from, m.to)
				if took := time.Since(begin); took > 5*time.Second {
					t.Errorf("the new leader took %v to complete the move", took)
				}
				for _, member := range m.members() {
					if member.Drive == m.from || member.Drive == m.to && (member.RaftID != learner || !member.Voter) {
						t.Errorf("the learner was replica %d; in the end: %+v", learner, m.members())
					}
				}
				m.healAndVerify()
				m.close()
			})
		})
	}
}
