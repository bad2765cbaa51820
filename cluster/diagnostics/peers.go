package diagnostics

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/internal/kind"
	"holdfast/internal/rpc"
)

// service is the name of the gRPC service. All methods except methodDiscard exchange JSON messages
// wrapped in a BytesValue.
const service = "holdfast.Diagnose"

// methodDiscard is the name of the RPC that discards its payload and returns an empty response. It
// is used by the network test.
const methodDiscard = "Discard"

// method is an operation that a node performs for the coordinating node.
type method[Q, A any] struct {
	name string
	run  func(*Node, context.Context, Q) (A, error)
}

// Register adds the service to a server. Any node of the cluster may call it.
func (n *Node) Register(server *rpc.Server) error {
	desc := &grpc.ServiceDesc{ServiceName: service, HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{
		leaseMethod().descriptor(), cpuMethod().descriptor(), drivesMethod().descriptor(), pingMethod().descriptor(),
		sendMethod().descriptor(), objectsMethod().descriptor(), collectMethod().descriptor(),
		rpc.Unary(methodDiscard, func(*Node, context.Context, *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
			return &wrapperspb.BytesValue{}, nil
		}),
	}}
	roles := map[string]rpc.Roles{}
	for _, m := range desc.Methods {
		roles[m.MethodName] = rpc.Members
	}
	return server.Handle(desc, n, roles)
}

func (m method[Q, A]) descriptor() grpc.MethodDesc {
	return rpc.Unary(m.name, func(n *Node, ctx context.Context, message *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
		var request Q
		if err := json.Unmarshal(message.Value, &request); err != nil {
			return nil, kind.Wrap(kind.InvalidArgument, err, "diagnostics: %s", m.name)
		}
		response, err := m.run(n, ctx, request)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(response)
		return wrapperspb.Bytes(text), err
	})
}

// call runs the method on a node, which may be the local node.
func (m method[Q, A]) call(ctx context.Context, n *Node, target member, timeout time.Duration, request Q) (response A, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if target.view.Local {
		return m.run(n, ctx, request)
	}
	text, err := json.Marshal(request)
	if err == nil {
		text, err = n.invoke(ctx, target, m.name, text)
	}
	if err == nil {
		err = json.Unmarshal(text, &response)
	}
	return response, err
}

func (n *Node) invoke(ctx context.Context, target member, name string, request []byte) ([]byte, error) {
	if !target.view.Alive || target.view.PeerAddress == "" {
		return nil, rpc.ErrNotSent
	}
	response, err := rpc.Call[wrapperspb.BytesValue](ctx, n.cfg.Dial(target.view.PeerAddress), "/"+service+"/"+name, wrapperspb.Bytes(request))
	return response.GetValue(), err
}

// describeFailure returns the reason to report for a failed call, or "" if err is nil.
func describeFailure(err error) string {
	switch {
	case err == nil:
		return ""
	case errors.Is(err, rpc.ErrNotSent):
		return "the node is unreachable"
	case errors.Is(err, context.DeadlineExceeded) || kind.Is(err, kind.Timeout):
		return "did not respond in time"
	case kind.Is(err, kind.NotImplemented):
		return "the node runs an older release; upgrade it"
	}
	return err.Error()
}

// mapConcurrently calls fn for each item in parallel and returns the results in order. Concurrency
// is not limited, because a test must put load on all nodes at the same time.
func mapConcurrently[T, R any](items []T, fn func(T) R) []R {
	results := make([]R, len(items))
	var calls sync.WaitGroup
	for i, item := range items {
		calls.Go(func() { results[i] = fn(item) })
	}
	calls.Wait()
	return results
}
