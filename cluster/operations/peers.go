package operations

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/cluster"
	"holdfast/cluster/keyring"
	"holdfast/internal/audit"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/internal/telemetry"
	"holdfast/internal/trace"
)

// service is the name of the gRPC service. Its requests and responses are JSON wrapped in a
// BytesValue. JSON is used because the messages are small and infrequent, and their fields change
// often.
const service = "holdfast.Operate"

// RPC method names.
const (
	methodProgress = "Progress"
	methodScrub    = "ScrubStart"
	methodKick     = "Kick"
	methodAddDrive = "AddDrive"
	methodPlace    = "Place"
	methodSecret   = "Secret"
	methodHistory  = "History"
	methodReplicas = "Replicas"
	methodAudit    = "Audit"
	methodTrace    = "Trace"
	methodRecent   = "RecentRequests"
)

// directoryRequest identifies a directory on the receiving node.
type directoryRequest struct {
	Path string `json:"path"`
}

// addDriveResponse holds the ID of the added drive.
type addDriveResponse struct {
	Drive id.Drive `json:"drive"`
}

// emptyMessage is a request or response with no fields.
type emptyMessage struct{}

// Service handles administrative requests from other nodes. It is separate from Operator because a
// service must be registered before the RPC server starts. The Operator can be created only later,
// because the groups need the RPC server to elect their leaders.
type Service struct{ operator atomic.Pointer[Operator] }

// Attach sets the Operator that handles requests. Until Attach is called, requests fail with
// kind.Unavailable.
func (s *Service) Attach(o *Operator) { s.operator.Store(o) }

// Register adds the service to a server. Any node of the cluster may call the service.
func (s *Service) Register(server *rpc.Server) error {
	desc := &grpc.ServiceDesc{
		ServiceName: service,
		HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			jsonMethod(methodProgress, func(o *Operator, _ context.Context, _ *emptyMessage) (Progress, error) { return o.Progress(), nil }),
			jsonMethod(methodScrub, func(o *Operator, _ context.Context, q *scrubRequest) (emptyMessage, error) {
				return emptyMessage{}, o.startLocalScrub(*q)
			}),
			jsonMethod(methodKick, func(o *Operator, _ context.Context, _ *emptyMessage) (emptyMessage, error) {
				return emptyMessage{}, o.triggerLocalRebalance()
			}),
			jsonMethod(methodAddDrive, func(o *Operator, ctx context.Context, q *directoryRequest) (addDriveResponse, error) {
				d, err := o.addLocalDrive(ctx, q.Path)
				return addDriveResponse{d}, err
			}),
			jsonMethod(methodPlace, func(o *Operator, _ context.Context, q *directoryRequest) (Location, error) {
				return o.locateLocal(q.Path)
			}),
			jsonMethod(methodHistory, func(o *Operator, _ context.Context, _ *emptyMessage) ([]telemetry.Sample, error) {
				return o.localHistory(), nil
			}),
			jsonMethod(methodReplicas, func(o *Operator, _ context.Context, _ *emptyMessage) ([]telemetry.ReplicationStats, error) {
				return o.localReplicationStats(), nil
			}),
			jsonMethod(methodAudit, func(o *Operator, _ context.Context, f *audit.Filter) (audit.SearchResult, error) {
				return o.searchLocalAudit(f)
			}),
			jsonMethod(methodTrace, func(o *Operator, ctx context.Context, q *tracePoll) (tracePollResponse, error) {
				return o.traceSessions.poll(ctx, o.cfg.Traces, q)
			}),
			jsonMethod(methodRecent, func(o *Operator, _ context.Context, q *trace.Query) (RecentRequests, error) {
				return o.localRecentRequests(q), nil
			}),
			jsonMethod(methodSecret, func(o *Operator, ctx context.Context, _ *emptyMessage) (keyring.State, error) {
				return o.localSecretState(ctx)
			}),
		},
	}
	roles := map[string]rpc.Roles{}
	for _, m := range desc.Methods {
		roles[m.MethodName] = rpc.Members
	}
	return server.Handle(desc, s, roles)
}

// jsonMethod returns a gRPC method descriptor for a handler with a JSON request and response.
func jsonMethod[Q, A any](name string, handler func(*Operator, context.Context, *Q) (A, error)) grpc.MethodDesc {
	return rpc.Unary(name, func(s *Service, ctx context.Context, q *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
		o := s.operator.Load()
		if o == nil {
			return nil, kind.New(kind.Unavailable, "operations: the node is starting")
		}
		request := new(Q)
		if err := json.Unmarshal(q.Value, request); err != nil {
			return nil, kind.Wrap(kind.InvalidArgument, err, "operations: %s", name)
		}
		a, err := handler(o, ctx, request)
		if err != nil {
			return nil, toWireError(err)
		}
		text, err := json.Marshal(a)
		return wrapperspb.Bytes(text), err
	})
}

// callNode invokes a method on another node and decodes the JSON response.
func callNode[A any](ctx context.Context, o *Operator, n *cluster.NodeView, method string, request any) (response A, err error) {
	if o.cfg.Dial == nil || n.PeerAddress == "" {
		return response, kind.New(kind.Unavailable, "operations: node %s has no known address", n.ID)
	}
	text, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	a, err := rpc.Call[wrapperspb.BytesValue](ctx, o.cfg.Dial(n.PeerAddress), "/"+service+"/"+method, wrapperspb.Bytes(text))
	if err != nil {
		return response, err
	}
	if err := json.Unmarshal(a.Value, &response); err != nil {
		return response, kind.Wrap(kind.Unavailable, err, "operations: invalid response from node %s", n.ID)
	}
	return response, nil
}

// forEachNode calls fn for every node, with limited concurrency and a timeout of nodeTimeout per
// call.
func forEachNode(ctx context.Context, nodes []*cluster.NodeView, fn func(ctx context.Context, i int, n *cluster.NodeView)) {
	forEachNodeWithTimeout(ctx, nodes, nodeTimeout, fn)
}

func forEachNodeWithTimeout(ctx context.Context, nodes []*cluster.NodeView, timeout time.Duration, fn func(ctx context.Context, i int, n *cluster.NodeView)) {
	var g errgroup.Group
	g.SetLimit(maxConcurrentCalls)
	for i, n := range nodes {
		g.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			fn(ctx, i, n)
			return nil
		})
	}
	_ = g.Wait()
}

// nodeReport holds a node's Progress, or an error if the Progress could not be fetched.
type nodeReport struct {
	node *cluster.NodeView
	Progress
	err     error
	stalled bool // set by markStalledNodes
}

// probeTimeout limits how long markStalledNodes waits for connections.
const probeTimeout = 250 * time.Millisecond

// markStalledNodes sets the stalled field for each node that sent no report but is still running.
func (o *Operator) markStalledNodes(ctx context.Context, reports []nodeReport) {
	if o.cfg.IsStalled == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var probes sync.WaitGroup
	for i := range reports {
		if r := &reports[i]; r.err != nil && r.node.PeerAddress != "" {
			probes.Go(func() { r.stalled = o.cfg.IsStalled(ctx, r.node.PeerAddress) })
		}
	}
	probes.Wait()
}

// collectReports fetches the Progress of every node that is alive or has drives in use.
func (o *Operator) collectReports(ctx context.Context, cs *clusterState) []nodeReport {
	nodes := cs.activeStorageNodes()
	for i := range cs.View.Nodes { // add front nodes and drained nodes
		if n := &cs.View.Nodes[i]; (n.Alive || n.Local) && !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	working := len(cs.activeStorageNodes())
	all := make([]nodeReport, len(nodes))
	forEachNode(ctx, nodes, func(ctx context.Context, i int, n *cluster.NodeView) {
		all[i].node = n
		switch {
		case n.ID == o.cfg.Node || n.Local:
			all[i].Progress = o.Progress()
		case !n.Alive:
			all[i].err = kind.New(kind.Unavailable, "operations: node %s is unreachable", n.ID)
		default:
			all[i].Progress, all[i].err = callNode[Progress](ctx, o, n, methodProgress, emptyMessage{})
		}
	})
	for i := working; i < len(all); {
		if all[i].err != nil { // ignore errors from nodes that have no drives in use
			all = slices.Delete(all, i, i+1)
		} else {
			i++
		}
	}
	return all
}

// activeStorageNodes returns the nodes that have drives in use. Cluster-wide stats are complete
// only if all of these nodes respond.
func (cs *clusterState) activeStorageNodes() (nodes []*cluster.NodeView) {
	for i := range cs.View.Nodes {
		n := &cs.View.Nodes[i]
		if slices.ContainsFunc(cs.nodeDrives(n.ID), isInUse) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
