package repair

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/rpc"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// A helper is a node that processes batches for the leader of a group. Each storage node is the
// helper of one group, so more nodes can take part in a repair than there are groups. A helper
// performs only one-pass rebuilds and keeps no state. The leader remains responsible for the queue,
// and performs any repairs that the helper did not complete.
//
// The RPC uses metapb.Answer for both the request and the response. The request holds the data
// records of the batch, and the response holds the IDs of the data that is now intact.
const (
	serviceName   = "holdfast.Repair"
	methodRebuild = "Rebuild"

	// batchesPerHelper is the number of batches that a leader sends to a helper concurrently.
	batchesPerHelper = 2
	// helperBackoff is how long a leader skips a helper that was busy or returned an error.
	helperBackoff = time.Minute
)

// Service processes batches for other nodes. It is separate from Repairer because it must be
// registered before the RPC server starts, and the Repairer can be created only later.
type Service struct{ repairer atomic.Pointer[Repairer] }

// Attach sets the Repairer that handles requests. Until then, requests fail with kind.Unavailable.
func (s *Service) Attach(r *Repairer) { s.repairer.Store(r) }

// Register adds the service to a server. Any node of the cluster may call the service.
func (s *Service) Register(server *rpc.Server) error {
	desc := &grpc.ServiceDesc{
		ServiceName: serviceName,
		HandlerType: (*any)(nil),
		Methods:     []grpc.MethodDesc{rpc.Unary(methodRebuild, (*Service).rebuild)},
	}
	return server.Handle(desc, s, map[string]rpc.Roles{methodRebuild: rpc.Members})
}

func (s *Service) rebuild(ctx context.Context, batch *metapb.Answer) (*metapb.Answer, error) {
	r := s.repairer.Load()
	switch {
	case r == nil:
		return nil, kind.New(kind.Unavailable, "repair: the node is starting")
	case len(batch.Data) > maxBatchLen:
		return nil, kind.New(kind.InvalidArgument, "repair: batch has %d records; the limit is %d", len(batch.Data), maxBatchLen)
	}
	return r.serveBatch(ctx, batch.Data)
}

// serveBatch performs the one-pass rebuilds in a batch received from another node, and returns the
// IDs of the data that is now intact. It fails if this node is busy or its Repairer is not running.
func (r *Repairer) serveBatch(ctx context.Context, batch []*metapb.DataRecord) (*metapb.Answer, error) {
	r.mu.Lock()
	busy := slices.ContainsFunc(slices.Collect(maps.Values(r.queues)), func(q *queueState) bool { return q.busy })
	r.mu.Unlock()
	if busy || !r.awaitRateLimit(ctx, r.cfg.Now().Add(roundDuration)) || !r.batchSlots.TryAcquire(1) {
		return nil, kind.New(kind.Unavailable, "repair: node is too busy to accept a repair batch")
	}
	defer r.batchSlots.Release(1)
	ctx, cancel := context.WithCancel(node.Background(ctx))
	defer cancel()
	go func() {
		select {
		case <-r.stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	r.refreshPlanner()
	batch = slices.DeleteFunc(batch, func(rec *metapb.DataRecord) bool {
		_, ok := r.planOnePass(rec)
		return !ok
	})
	r.prefetch(ctx, batch)
	var mu sync.Mutex
	intact := &metapb.Answer{}
	r.rebuildInOnePass(ctx, batch, func(rec *metapb.DataRecord, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			intact.Data = append(intact.Data, &metapb.DataRecord{DataId: rec.DataId})
		}
	})
	return intact, nil
}

// availableHelpers returns the helpers of the groups that this node leads. It returns nil if the
// whole backlog fits into the batches that this node can process concurrently.
func (r *Repairer) availableHelpers() (helpers []cluster.NodeView) {
	view, left := r.driveSet().View, r.totalBacklog()
	if r.cfg.Dial == nil || view.Level < release.SharedRepair || left.count <= int64(batchesInFlight*r.cfg.batchLen) && left.bytes <= batchesInFlight*r.batchBytes() {
		return nil
	}
	nodes := slices.DeleteFunc(slices.Clone(view.Nodes), func(n cluster.NodeView) bool { return !n.Storage || n.State != metapb.Node_ACTIVE })
	slices.SortFunc(nodes, func(a, b cluster.NodeView) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	led, now := r.ledGroups(), r.cfg.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.failedHelpers, func(_ id.Node, at time.Time) bool { return now.Sub(at).Abs() >= helperBackoff })
	for i, n := range nodes {
		if _, failed := r.failedHelpers[n.ID]; !failed && !n.Local && n.Alive && slices.Contains(led, uint32(i)%r.cfg.Metadata.Groups()+1) {
			helpers = append(helpers, n)
		}
	}
	return helpers
}

// shareBatch sends a batch to a helper, and repairs the remainder on this node. It returns the data
// IDs that are now intact, and whether the helper should get another batch.
func (r *Repairer) shareBatch(ctx context.Context, helper cluster.NodeView, batch []*metapb.DataRecord) (intact dataSet, useful bool) {
	if len(batch) == 0 {
		return nil, true
	}
	var work backlog
	for _, rec := range batch {
		work = work.plus(r.backlogOf(rec))
	}
	call, cancel := context.WithTimeout(ctx, shardmove.TransferTimeout(work.bytes))
	a, err := rpc.Call[metapb.Answer](call, r.cfg.Dial(helper.PeerAddress), "/"+serviceName+"/"+methodRebuild, &metapb.Answer{Data: batch})
	cancel()
	intact = dataSet{}
	for _, rec := range a.GetData() {
		intact[dataIDOf(rec)] = true
		r.clearPostponed(rec)
	}
	if useful = len(intact) > 0; !useful {
		r.cfg.Logger.Debug("a node rebuilt nothing from a batch; continuing without it", "node", helper.ID, "error", err)
		r.mu.Lock()
		r.failedHelpers[helper.ID] = r.cfg.Now()
		r.mu.Unlock()
	}
	maps.Copy(intact, r.repairBatch(ctx, intact.without(batch)))
	return intact, useful
}
