package repair

import (
	"context"
	"testing"

	"holdfast/proto/metapb"
)

// beforeAckHook calls a function once, before a repair is acknowledged.
type beforeAckHook struct {
	Metadata
	do func()
}

func (h *beforeAckHook) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if do := h.do; do != nil && cmd.GetAckRepair() != nil {
		h.do = nil
		do()
	}
	return h.Metadata.Apply(ctx, group, cmd)
}

// Another node reports new damage to the same data while its repair is being acknowledged.
func TestDamageReportedDuringAckIsRepaired(t *testing.T) {
	w := newTestEnv(t, 6)
	data := w.shards(w.drives[0])[0].Data
	damage := func(on int) {
		for _, s := range w.shards(w.drives[on]) {
			if s.Data == data {
				w.drives[on].Drop(s)
			}
		}
		must(t, w.repair.coordinator().QueueRepair(t.Context(), data.Group(), [][]byte{data[:]}))
	}
	damage(0)
	w.repair.cfg.Metadata = &beforeAckHook{Metadata: w.meta, do: func() { damage(1) }}
	w.repair.runIteration(t.Context())
	w.repair.runIteration(t.Context())
	w.checkShardsMatchRecords()
	if st := w.repair.Stats(); st.Rebuilt != 2 || st.Queued != 0 {
		t.Errorf("%d shards were rebuilt and %d are queued", st.Rebuilt, st.Queued)
	}
}
