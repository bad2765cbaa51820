package operations

import (
	"context"
	"sync"

	"holdfast/cluster"
	"holdfast/internal/telemetry"
)

// ReplicationStats returns the bucket replication counters of all nodes that respond. A node's
// counters are reset when it restarts.
func (o *Operator) ReplicationStats(ctx context.Context) []telemetry.ReplicationStats {
	all := o.localReplicationStats()
	var mu sync.Mutex
	forEachNode(ctx, o.otherLiveNodes(), func(ctx context.Context, _ int, n *cluster.NodeView) {
		some, err := callNode[[]telemetry.ReplicationStats](ctx, o, n, methodReplicas, emptyMessage{})
		if err != nil { // the node is down or runs an older release
			return
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, some...)
	})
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
		if n := &view.Nodes[i]; n.Alive && !n.Local && n.ID != o.cfg.Node {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
