package operations

import (
	"testing"

	"holdfast/internal/telemetry"
)

func TestReplicationStatsAggregateAllNodes(t *testing.T) {
	v := newRPCCluster(t, 3)
	for n, o := range v.operators {
		o.cfg.ReplicationStats = func() []telemetry.ReplicationStats {
			return []telemetry.ReplicationStats{{Target: "dr", Bucket: "photos", Versions: uint64(n + 1)}}
		}
	}
	for n, o := range v.operators {
		sum, want := uint64(0), uint64(len(v.operators)*(len(v.operators)+1)/2)
		for _, r := range o.ReplicationStats(t.Context()) {
			sum += r.Versions
		}
		if sum != want {
			t.Errorf("node %d knows of %d versions, want %d", n, sum, want)
		}
	}
}
