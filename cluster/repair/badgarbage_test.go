package repair

import (
	"testing"

	"holdfast/proto/metapb"
)

// A garbage record with an unreadable placement is removed from the list like any other. The orphan
// sweep deletes its shards.
func TestInvalidGarbageRecordDoesNotBlockPage(t *testing.T) {
	w := newTestEnv(t, 6)
	data := w.refs()[0].Data
	ids, err := w.repair.reaper.deleteGarbagePage(t.Context(), []*metapb.DataRecord{{DataId: data[:]}}, w.clock.now().UnixMilli())
	if err != nil || len(ids) != 1 {
		t.Errorf("removed %d records from the list, want 1; err = %v", len(ids), err)
	}
}
