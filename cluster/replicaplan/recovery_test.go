package replicaplan

import (
	"slices"
	"testing"

	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

func TestRecoveredGroupGrows(t *testing.T) {
	for usable, want := range map[int]int{1: 1, 2: 2, 3: 3, 4: 3, 5: 5, 6: 5} {
		for _, quarantine := range []bool{false, true} {
			m := newRoleModel(t, 1, 6, 0)
			m.view.Settings = &metapb.Settings{RebalancePaused: true}
			m.group.Members, m.group.Recoveries = nil, []history.Recovery{{ID: "a"}}
			m.setRole(m.view.Drives[0].ID, replica.Voter)
			var unusable []id.Drive
			for i := usable; i < 6; i++ {
				m.view.Drives[i].Alive, unusable = quarantine, append(unusable, m.view.Drives[i].ID)
			}
			s := newSituation(m.view, &m.group, 0)
			if s.settled = false; quarantine {
				s.quarantined = unusable
			}
			for next := s.next(); next.isChange(); next = s.next() {
				if next.role != replica.Voter || slices.Contains(unusable, next.to) {
					t.Fatalf("step %+v in %s", next, m)
				}
				m.apply(next)
			}
			if len(s.voters()) != want {
				t.Errorf("want %d voters in %s", want, m)
			}
		}
	}
}

func TestQuarantinedReplicaIsRebuiltElsewhere(t *testing.T) {
	m := newRoleModel(t, 1, 6, 0)
	s, member := newSituation(m.view, &m.group, 0), &m.group.Members[1]
	member.Lost, s.quarantined = true, []id.Drive{member.Drive}
	if next := s.next(); next.action != move || next.to == member.Drive {
		t.Errorf("step: %+v", next)
	}
}
