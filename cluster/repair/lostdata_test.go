package repair

import (
	"testing"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/internal/id"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

func TestGivenUpDataStaysReported(t *testing.T) {
	w := newWorld(t, 12)
	must(t, upkeep.Swap(t.Context(), w.meta, 1, w.refs()[0], []upkeep.Move{{Index: 0}, {Index: 1}, {Index: 2}}))
	for range 2 {
		w.heal()
		if s := w.repair.Stats(); s.Lost != 1 || s.Queued != 0 {
			t.Fatalf("lost %d, queued %d; want 1 and 0", s.Lost, s.Queued)
		}
		clear(w.repair.queues) // simulate a restart
		clear(w.repair.nothing)
	}
}

func TestAbandonedDriveIsRebuiltWithoutDelay(t *testing.T) {
	w := newWorld(t, 8)
	abandoned, offline := w.drives[1].Status().ID, w.drives[2].Status().ID
	for _, d := range []id.Drive{abandoned, offline} {
		w.putDrive(d, metapb.Drive_ACTIVE)
		w.layout.set(d, dead)
	}
	g := &movedReplicas{groups: leading(1)}
	g.status.Groups = []replica.GroupStatus{{Group: 1, Members: []replica.MemberStatus{
		{RaftID: 1, Drive: abandoned, Voter: true, Lost: true, Abandoned: true},
		{RaftID: 2, Drive: offline, Voter: true},
	}}}
	w.repair.cfg.Groups = g
	w.repair.lookAtReplicas(t.Context(), map[member]time.Time{})
	if w.state(abandoned) != metapb.Drive_GONE || w.state(offline) != metapb.Drive_ACTIVE || len(g.to) != 1 {
		t.Errorf("abandoned drive %v, offline drive %v, %d moves", w.state(abandoned), w.state(offline), len(g.to))
	}
}
