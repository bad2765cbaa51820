package repair

import (
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// Another leader may repair data that this node postponed. This node must stop counting it as lost,
// and must not carry its wait time over to a later repair.
func TestPostponedDataIsDroppedOnLeadershipLoss(t *testing.T) {
	w := newTestEnv(t, 6)
	data := w.refs()[0].Data
	lost := data
	lost[id.Size-1]++
	w.repair.refreshQueues()
	w.repair.postpone(&metapb.DataRecord{DataId: lost[:]}, errDataLost, 0)
	w.repair.postpone(&metapb.DataRecord{DataId: data[:]}, errAwaitingVerification, 0)
	w.clock.advance(time.Hour)
	w.repair.cfg.Groups = newGroupsLeading(data.Group())
	if w.repair.refreshQueues(); w.repair.Stats().Lost != 1 || w.repair.verificationWait(data) != time.Hour {
		t.Errorf("leader: lost = %d, waited %s", w.repair.Stats().Lost, w.repair.verificationWait(data))
	}
	w.repair.cfg.Groups = newGroupsLeading(data.Group()%3 + 1)
	if w.repair.refreshQueues(); w.repair.Stats().Lost != 0 || w.repair.verificationWait(data) != 0 {
		t.Errorf("former leader: lost = %d, waited %s", w.repair.Stats().Lost, w.repair.verificationWait(data))
	}
}

// Lost and unplaceable data is not waiting for verification. Even when it overflows, new damage
// must get the full verification wait.
func TestOverflowDoesNotShortenVerificationWait(t *testing.T) {
	for why, want := range map[error]time.Duration{errDataLost: 0, errNoTargetDrive: 0, nil: 0, errAwaitingVerification: time.Hour} {
		w, c := newLargeGroup(t, 3)
		c.groups, w.repair.cfg.Now = maxPostponed, w.clock.now // capacity of one per group
		w.repair.postpone(c.records[0], why, 0)
		w.repair.postpone(c.records[1], why, 0)
		w.repair.queues[1].finishFullPass()
		w.clock.advance(time.Hour)
		if got := w.repair.verificationWait(id.Data(c.records[2].DataId)); got != want {
			t.Errorf("%v: other data has waited for %s, want %s", why, got, want)
		}
	}
}
