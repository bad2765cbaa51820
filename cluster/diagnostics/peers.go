package diagnostics

import (
	"context"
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
	return server.HandleForMembers(service, n,
		leaseMethod().descriptor(), cpuMethod().descriptor(), drivesMethod().descriptor(), pingMethod().descriptor(),
		sendMethod().descriptor(), objectsMethod().descriptor(), collectMethod().descriptor(),
		rpc.Unary(methodDiscard, func(*Node, context.Context, *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
			return &wrapperspb.BytesValue{}, nil
		}))
}

func (m method[Q, A]) descriptor() grpc.MethodDesc { return rpc.UnaryJSON(m.name, m.run) }

// call runs the method on a node, which may be the local node.
func (m method[Q, A]) call(ctx context.Context, n *Node, target member, timeout time.Duration, request Q) (response A, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if target.view.Local {
		return m.run(n, ctx, request)
	}
	if !target.isReachable() {
		return response, rpc.ErrNotSent
	}
	return rpc.CallJSON[A](ctx, n.cfg.Dial(target.view.PeerAddress), "/"+service+"/"+m.name, request)
}

func (m member) isReachable() bool { return m.view.Alive && m.view.PeerAddress != "" }

// discard sends a payload to another node.
func (n *Node) discard(ctx context.Context, target member, payload []byte) error {
	if !target.isReachable() {
		return rpc.ErrNotSent
	}
	_, err := rpc.Call[wrapperspb.BytesValue](ctx, n.cfg.Dial(target.view.PeerAddress), "/"+service+"/"+methodDiscard, wrapperspb.Bytes(payload))
	return err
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
