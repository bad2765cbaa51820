package rpc

import (
	"context"
	"encoding/json"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/internal/kind"
)

// maxPeerCalls is the maximum number of calls that CallAll has in progress.
const maxPeerCalls = 64

// Reply is the outcome of a call to one peer.
type Reply[P, A any] struct {
	Peer  P
	Value A
	Err   error
}

// CallAll calls every peer concurrently, and returns the replies in the order of the peers. Each
// call has its own timeout, so a peer that hangs cannot make the others fail.
func CallAll[P, A any](ctx context.Context, peers []P, timeout time.Duration, call func(context.Context, P) (A, error)) []Reply[P, A] {
	replies := make([]Reply[P, A], len(peers))
	var calls errgroup.Group
	calls.SetLimit(maxPeerCalls)
	for i, peer := range peers {
		calls.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			value, err := call(ctx, peer)
			replies[i] = Reply[P, A]{peer, value, err}
			return nil
		})
	}
	_ = calls.Wait() // the errors are in the replies
	return replies
}

// UnaryJSON is like Unary, but the request and the response are JSON wrapped in a BytesValue. JSON
// suits messages that are small and infrequent, and whose fields change often.
func UnaryJSON[S, Q, A any](name string, method func(S, context.Context, Q) (A, error)) grpc.MethodDesc {
	return Unary(name, func(service S, ctx context.Context, message *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
		var request Q
		if err := json.Unmarshal(message.Value, &request); err != nil {
			return nil, kind.Wrap(kind.InvalidArgument, err, "rpc: decode a request for %s", name)
		}
		response, err := method(service, ctx, request)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(response)
		return wrapperspb.Bytes(text), err
	})
}

// CallJSON calls a method that UnaryJSON describes.
func CallJSON[A any](ctx context.Context, conn grpc.ClientConnInterface, method string, request any) (response A, err error) {
	text, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	message, err := Call[wrapperspb.BytesValue](ctx, conn, method, wrapperspb.Bytes(text))
	if err != nil {
		return response, err
	}
	if err := json.Unmarshal(message.Value, &response); err != nil {
		return response, kind.Wrap(kind.Unavailable, err, "rpc: decode the response of %s", method)
	}
	return response, nil
}

// HandleForMembers is like Handle, for a service whose methods any member of the cluster may call.
func (s *Server) HandleForMembers(service string, impl any, methods ...grpc.MethodDesc) error {
	roles := map[string]Roles{}
	for _, m := range methods {
		roles[m.MethodName] = Members
	}
	return s.Handle(&grpc.ServiceDesc{ServiceName: service, HandlerType: (*any)(nil), Methods: methods}, impl, roles)
}
