package raftgroup

import (
	"testing"

	"holdfast/internal/id"
)

func TestCheckDispensableRequiresProof(t *testing.T) {
	voters := []id.Drive{{1}, {2}, {3}} // drive 1 is damaged
	for name, c := range map[string]struct {
		coverage               LogCoverage
		withState              int // other voters that have applied entry 100
		leader, verified, want bool
	}{
		"all drives failed":           {coverage: LogCoverage{0: 50}},
		"complete log":                {coverage: LogCoverage{0: 0}, want: true},
		"quorum with state":           {withState: 2, leader: true, want: true},
		"lost log, no leader":         {withState: 2, verified: true},
		"only an unverified leader":   {coverage: LogCoverage{0: 50}, withState: 1, leader: true},
		"only a verified leader":      {withState: 1, leader: true, verified: true, want: true},
		"verified follower":           {coverage: LogCoverage{0: 100}, withState: 1, verified: true, want: true},
		"follower is behind the log":  {coverage: LogCoverage{0: 101}, withState: 1, verified: true},
		"verified, but without state": {coverage: LogCoverage{0: 50}, verified: true},
	} {
		s := Status{Groups: make([]GroupStatus, 1)}
		g := &s.Groups[0]
		for i, d := range voters {
			if c.leader {
				g.Leader, g.Members = voters[1], append(g.Members, MemberStatus{RaftID: uint64(i + 1), Drive: d, Voter: true, Active: true})
			}
			// The damaged drive reports itself as healthy, which must not count.
			g.Replicas = append(g.Replicas, ReplicaStatus{RaftID: uint64(i + 1), Drive: d, Voters: voters, Applied: 100, Stateless: i > c.withState})
			s.Drives = append(s.Drives, DriveStatus{Drive: d, Verified: c.verified || i == 0})
		}
		if err := s.CheckDispensable(0, voters[0], c.coverage); (err == nil) != c.want {
			t.Errorf("%s: got %v, want approval: %t", name, err, c.want)
		}
	}
}
