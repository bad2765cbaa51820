package operate

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/cluster"
	"holdfast/cluster/keyring"
	"holdfast/internal/audit"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/internal/telemetry"
)

// service is the gRPC service name. Requests and responses are JSON wrapped in a BytesValue,
// because they are rare and small, and their fields change often.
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
)

// addRequest identifies a directory on the receiving node.
type addRequest struct {
	Path string `json:"path"`
}

// addResponse returns the ID of the added drive.
type addAnswer struct {
	Drive id.Drive `json:"drive"`
}

// emptyMessage is a request or response with no fields.
type nothing struct{}

// Service handles administrative requests from other nodes. It must be registered before the RPC
// server starts, which is before an Operator exists, because groups need the same server to elect
// their leaders.
type Service struct{ operator atomic.Pointer[Operator] }

// Attach sets the Operator that handles requests. Until it is called, requests fail with kind
// Unavailable.
func (s *Service) Attach(o *Operator) { s.operator.Store(o) }

// Register adds the service to a server. Any node of the cluster may call it.
func (s *Service) Register(r *rpc.Server) error {
	desc := &grpc.ServiceDesc{
		ServiceName: service,
		HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{
			method(methodProgress, func(o *Operator, _ context.Context, _ *nothing) (Progress, error) { return o.Progress(), nil }),
			method(methodScrub, func(o *Operator, _ context.Context, q *scrubOrder) (nothing, error) {
				return nothing{}, o.scrubHere(*q)
			}),
			method(methodKick, func(o *Operator, _ context.Context, _ *nothing) (nothing, error) { return nothing{}, o.kickHere() }),
			method(methodAddDrive, func(o *Operator, ctx context.Context, q *addRequest) (addAnswer, error) {
				d, err := o.addHere(ctx, q.Path)
				return addAnswer{d}, err
			}),
			method(methodPlace, func(o *Operator, _ context.Context, q *addRequest) (Place, error) { return o.placeHere(q.Path) }),
			method(methodHistory, func(o *Operator, _ context.Context, _ *nothing) ([]telemetry.Sample, error) { return o.history(), nil }),
			method(methodReplicas, func(o *Operator, _ context.Context, _ *nothing) ([]telemetry.Replicas, error) {
				return o.replicasHere(), nil
			}),
			method(methodAudit, func(o *Operator, _ context.Context, f *audit.Filter) (audit.Found, error) { return o.auditHere(f) }),
			method(methodSecret, func(o *Operator, ctx context.Context, _ *nothing) (keyring.State, error) { return o.secretHere(ctx) }),
		},
	}
	roles := map[string]rpc.Roles{}
	for _, m := range desc.Methods {
		roles[m.MethodName] = rpc.Members
	}
	return r.Handle(desc, s, roles)
}

// jsonMethod returns a gRPC method descriptor for a handler with a JSON request and response.
func method[Q, A any](name string, call func(*Operator, context.Context, *Q) (A, error)) grpc.MethodDesc {
	return rpc.Unary(name, func(s *Service, ctx context.Context, q *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
		o := s.operator.Load()
		if o == nil {
			return nil, kind.New(kind.Unavailable, "operate: the node is starting")
		}
		question := new(Q)
		if err := json.Unmarshal(q.Value, question); err != nil {
			return nil, kind.Wrap(kind.InvalidArgument, err, "operate: %s", name)
		}
		a, err := call(o, ctx, question)
		if err != nil {
			return nil, overWire(err)
		}
		text, err := json.Marshal(a)
		return wrapperspb.Bytes(text), err
	})
}

// callNode invokes a method on another node and decodes the JSON response.
func ask[A any](ctx context.Context, o *Operator, n *cluster.NodeView, name string, question any) (answer A, err error) {
	if o.cfg.Dial == nil || n.PeerAddress == "" {
		return answer, kind.New(kind.Unavailable, "operate: node %s has no known address", n.ID)
	}
	text, err := json.Marshal(question)
	if err != nil {
		return answer, err
	}
	a, err := rpc.Call[wrapperspb.BytesValue](ctx, o.cfg.Dial(n.PeerAddress), "/"+service+"/"+name, wrapperspb.Bytes(text))
	if err != nil {
		return answer, err
	}
	if err := json.Unmarshal(a.Value, &answer); err != nil {
		return answer, kind.Wrap(kind.Unavailable, err, "operate: invalid response from node %s", n.ID)
	}
	return answer, nil
}

// forEachNode invokes call for every node, with limited concurrency and a timeout of nodeTimeout
// per call.
func each(ctx context.Context, nodes []*cluster.NodeView, call func(ctx context.Context, i int, n *cluster.NodeView)) {
	eachWithin(ctx, nodes, nodeTimeout, call)
}

func eachWithin(ctx context.Context, nodes []*cluster.NodeView, limit time.Duration, call func(ctx context.Context, i int, n *cluster.NodeView)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxAsked)
	for i, n := range nodes {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, limit)
			defer cancel()
			call(ctx, i, n)
		})
	}
	wg.Wait()
}

// nodeReport holds a node's Progress, or the error that prevented fetching it.
type report struct {
	node *cluster.NodeView
	Progress
	err error
}

// collectReports fetches the Progress of every node that is alive or has drives in use.
func (o *Operator) reports(ctx context.Context, p *picture) []report {
	nodes := p.working()
	for i := range p.View.Nodes { // add front nodes and drained nodes
		if n := &p.View.Nodes[i]; (n.Alive || n.Local) && !slices.Contains(nodes, n) {
			nodes = append(nodes, n)
		}
	}
	working := len(p.working())
	all := make([]report, len(nodes))
	each(ctx, nodes, func(ctx context.Context, i int, n *cluster.NodeView) {
		all[i].node = n
		switch {
		case n.ID == o.cfg.Node || n.Local:
			all[i].Progress = o.Progress()
		case !n.Alive:
			all[i].err = kind.New(kind.Unavailable, "operate: node %s is unreachable", n.ID)
		default:
			all[i].Progress, all[i].err = ask[Progress](ctx, o, n, methodProgress, nothing{})
		}
	})
	for i := working; i < len(all); {
		if all[i].err != nil { // a node without drives in use is optional
			all = slices.Delete(all, i, i+1)
		} else {
			i++
		}
	}
	return all
}

// activeStorageNodes returns the nodes that have drives in use. The stats are incomplete without
// any of them.
func (p *picture) working() (all []*cluster.NodeView) {
	for i := range p.View.Nodes {
		n := &p.View.Nodes[i]
		if slices.ContainsFunc(p.drivesOf(n.ID), inUse) {
			all = append(all, n)
		}
	}
	return all
}
