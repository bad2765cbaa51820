package repair

import (
	"context"
	"testing"

	"holdfast/proto/metapb"
)

// meanwhile has something happen before repairs are acknowledged.
type meanwhile struct {
	Metadata
	do func()
}

func (m *meanwhile) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if do := m.do; do != nil && cmd.GetAckRepair() != nil {
		m.do = nil
		do()
	}
	return m.Metadata.Apply(ctx, group, cmd)
}

// TestDamageThatIsReportedWhileARepairIsAcknowledgedIsRepaired: another node has found it, in the same data.
func TestDamageThatIsReportedWhileARepairIsAcknowledgedIsRepaired(t *testing.T) {
	w := newWorld(t, 6)
	data := w.shards(w.drives[0])[0].Data
	damage := func(on int) {
		for _, s := range w.shards(w.drives[on]) {
			if s.Data == data {
				w.drives[on].Drop(s)
			}
		}
		must(t, w.repair.keeper().QueueRepair(t.Context(), data.Group(), [][]byte{data[:]}))
	}
	damage(0)
	w.repair.cfg.Metadata = &meanwhile{Metadata: w.meta, do: func() { damage(1) }}
	w.repair.look(t.Context())
	w.repair.look(t.Context())
	w.census()
	if st := w.repair.Stats(); st.Rebuilt != 2 || st.Queued != 0 {
		t.Errorf("%d shards were rebuilt and %d are queued", st.Rebuilt, st.Queued)
	}
}
