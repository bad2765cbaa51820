package operations

import (
	"context"

	"holdfast/cluster"
	"holdfast/internal/telemetry"
)

// ReplicationStats returns the bucket replication counters of all nodes that respond. A node's
// counters are reset when it restarts.
func (o *Operator) ReplicationStats(ctx context.Context) []telemetry.ReplicationStats {
	all := o.localReplicationStats()
	for _, r := range callNodes[[]telemetry.ReplicationStats](ctx, o, o.otherLiveNodes(), methodReplicas, emptyMessage{}, nil) {
		all = append(all, r.Value...) // empty if the node is down or runs an older release
	}
	return all
}

func (o *Operator) localReplicationStats() []telemetry.ReplicationStats {
	if o.cfg.ReplicationStats == nil {
		return nil
	}
	return o.cfg.ReplicationStats()
}

// otherLiveNodes returns all live nodes except this one.
func (o *Operator) otherLiveNodes() (nodes []*cluster.NodeView) {
	view := o.cfg.Layout.View()
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Alive && !o.isLocal(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
