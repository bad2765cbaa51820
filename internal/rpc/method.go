package rpc

import (
	"context"

	"google.golang.org/grpc"
)

// Unary builds the descriptor of a unary method without generated code. S is the service type, Q is
// the request message type, and A is the response message type. For example, Unary("Stat",
// (*Service).stat) describes
//
//	func (s *Service) stat(ctx context.Context, req *pb.StatRequest) (*pb.StatAnswer, error)
func Unary[S, Q, A any](name string, method func(S, context.Context, *Q) (*A, error)) grpc.MethodDesc {
	return grpc.MethodDesc{
		MethodName: name,
		Handler: func(impl any, ctx context.Context, decode func(any) error, guard grpc.UnaryServerInterceptor) (any, error) {
			// Decode only after the interceptor has authorized the call.
			handler := func(ctx context.Context, _ any) (any, error) {
				q := new(Q)
				if err := decode(q); err != nil {
					return nil, err
				}
				a, err := method(impl.(S), ctx, q)
				if err != nil {
					return nil, err
				}
				return a, nil
			}
			return guard(ctx, nil, &grpc.UnaryServerInfo{Server: impl}, handler)
		},
	}
}

// Call makes a unary call and returns the response.
func Call[A any](ctx context.Context, conn grpc.ClientConnInterface, method string, req any) (*A, error) {
	a := new(A)
	if err := conn.Invoke(ctx, method, req, a); err != nil {
		return nil, err
	}
	return a, nil
}
