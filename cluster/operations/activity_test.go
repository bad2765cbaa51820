package operations

import (
	"testing"
	"time"

	"holdfast/internal/telemetry"
)

// Every node must return the per-interval totals of the whole cluster.
func TestActivityAggregatesAllNodes(t *testing.T) {
	v := newRPCCluster(t, 3)
	at := time.Unix(1_800_000_000, 0).UTC()
	for n, o := range v.operators {
		o.cfg.History = func() []telemetry.Sample {
			return []telemetry.Sample{{At: at.Add(time.Duration(n/2) * telemetry.SampleInterval), Requests: 10, Failed: 1, Sent: 100, Latency: []int64{0, 10}}}
		}
	}
	for n, o := range v.operators {
		a := o.Activity(t.Context())
		if len(a.Points) != 2 || len(a.Missing) != 0 || a.IntervalSeconds != 10 {
			t.Fatalf("node %d: %+v", n, a)
		}
		if p := a.Points[0]; !p.At.Equal(at) || p.Requests != 20 || p.Failed != 2 || p.Sent != 200 || p.Median <= 0 || p.P99 < p.Median {
			t.Errorf("node %d: %+v", n, p)
		}
	}
	v.hosts[2].Server.Stop(t.Context())
	if a := v.operators[0].Activity(t.Context()); len(a.Missing) != 1 || len(a.Points) != 2 {
		t.Errorf("without a node: %+v", a)
	}
}
