package repair

import (
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// Another leader may repair data that this node postponed. This node must stop counting it as lost,
// and must not carry its wait time over to a later repair.
func TestPostponedDataIsForgottenWithTheLead(t *testing.T) {
	w := newWorld(t, 6)
	data := w.refs()[0].Data
	lost := data
	lost[id.Size-1]++
	w.repair.recall()
	w.repair.putOff(&metapb.DataRecord{DataId: lost[:]}, errLost)
	w.repair.putOff(&metapb.DataRecord{DataId: data[:]}, errAwaited)
	w.clock.pass(time.Hour)
	w.repair.cfg.Groups = leading(data.Group())
	if w.repair.recall(); w.repair.Stats().Lost != 1 || w.repair.delayed(data) != time.Hour {
		t.Errorf("leader: lost = %d, waited %s", w.repair.Stats().Lost, w.repair.delayed(data))
	}
	w.repair.cfg.Groups = leading(data.Group()%3 + 1)
	if w.repair.recall(); w.repair.Stats().Lost != 0 || w.repair.delayed(data) != 0 {
		t.Errorf("former leader: lost = %d, waited %s", w.repair.Stats().Lost, w.repair.delayed(data))
	}
}

// Lost and unplaceable data is not waiting for verification. Even when it overflows, new damage
// must get the full verification wait.
func TestOverflowLeavesNewDamageItsWait(t *testing.T) {
	for why, want := range map[error]time.Duration{errLost: 0, errStuck: 0, nil: 0, errAwaited: time.Hour} {
		w, c := newCrowd(t, 3)
		c.groups, w.repair.cfg.Now = maxPostponed, w.clock.now // capacity of one per group
		w.repair.putOff(c.records[0], why)
		w.repair.putOff(c.records[1], why)
		w.repair.queues[1].endPass()
		w.clock.pass(time.Hour)
		if got := w.repair.delayed(id.Data(c.records[2].DataId)); got != want {
			t.Errorf("%v: other data has waited for %s, want %s", why, got, want)
		}
	}
}
