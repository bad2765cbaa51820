package operate

import (
	"context"
	"sync"

	"holdfast/cluster"
	"holdfast/internal/telemetry"
)

// ReplicationStats returns the bucket replication counters of all nodes that respond. The counters
// start at each node's startup.
func (o *Operator) Replicas(ctx context.Context) []telemetry.Replicas {
	all := o.replicasHere()
	var mu sync.Mutex
	each(ctx, o.others(), func(ctx context.Context, _ int, n *cluster.NodeView) {
		some, err := ask[[]telemetry.Replicas](ctx, o, n, methodReplicas, nothing{})
		if err != nil { // the node is down or runs an older release
			return
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, some...)
	})
	return all
}

func (o *Operator) replicasHere() []telemetry.Replicas {
	if o.cfg.Replicas == nil {
		return nil
	}
	return o.cfg.Replicas()
}

// otherLiveNodes returns all live nodes except this one.
func (o *Operator) others() (nodes []*cluster.NodeView) {
	view := o.cfg.Layout.View()
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Alive && !n.Local && n.ID != o.cfg.Node {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
