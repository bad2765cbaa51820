package operations

import (
	"reflect"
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
		if len(a.Points) != 2 || len(a.Missing) != 0 || len(a.Nodes) != len(v.operators) || a.IntervalSeconds != 10 {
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

func TestActivityIsSplitByOperationAndNode(t *testing.T) {
	type byOperation = map[string]telemetry.Counts
	at := time.Unix(1_800_000_000, 0).UTC()
	later := at.Add(telemetry.SampleInterval)
	histories := []nodeHistory{
		{"b", []telemetry.Sample{{At: later, Requests: 3, Failed: 1, Latency: []int64{3}, Operations: byOperation{"Put": {Requests: 3, Failed: 1}}}}},
		{"a", []telemetry.Sample{
			{At: at, Requests: 5, Rejected: 2, Latency: []int64{5}, Operations: byOperation{"Get": {Requests: 4, Rejected: 2}, "Put": {Requests: 1}}},
			{At: later, Requests: 7, Latency: []int64{7}, Operations: byOperation{"Put": {Requests: 7}}},
		}},
	}
	a := combineHistories(histories)
	operations := []ActivitySeries{{"Get", telemetry.Counts{Requests: 4, Rejected: 2}, []int64{4, 0}}, {"Put", telemetry.Counts{Requests: 11, Failed: 1}, []int64{1, 10}}}
	nodes := []ActivitySeries{{"a", telemetry.Counts{Requests: 12, Rejected: 2}, []int64{5, 7}}, {"b", telemetry.Counts{Requests: 3, Failed: 1}, []int64{0, 3}}}
	if !reflect.DeepEqual(a.Operations, operations) || !reflect.DeepEqual(a.Nodes, nodes) {
		t.Errorf("operations %+v, nodes %+v", a.Operations, a.Nodes)
	}
	if s := histories[0].samples[0]; s.Requests != 3 || s.Latency[0] != 3 {
		t.Errorf("a node's history was modified: %+v", s)
	}
}
