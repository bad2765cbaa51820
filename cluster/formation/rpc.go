package formation

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"holdfast/internal/rpc"
	"holdfast/proto/formpb"
)

const service = "holdfast.Forming"

// Dialer provides connections to nodes. It is implemented by *rpc.Pool.
type Dialer interface {
	Conn(address string) grpc.ClientConnInterface
}

// NewCaller returns a Caller that uses connections from d.
func NewCaller(d Dialer) Caller { return caller{d} }

type caller struct{ dialer Dialer }

func (c caller) Hello(ctx context.Context, address string, h *formpb.Hello) (*formpb.Hello, error) {
	return rpc.Call[formpb.Hello](ctx, c.dialer.Conn(address), "/"+service+"/Hello", h)
}

func (c caller) Accept(ctx context.Context, address string, p *formpb.Plan) (*formpb.Outcome, error) {
	return rpc.Call[formpb.Outcome](ctx, c.dialer.Conn(address), "/"+service+"/Accept", p)
}

func (c caller) Decide(ctx context.Context, address string, d *formpb.Decision) (*formpb.Outcome, error) {
	return rpc.Call[formpb.Outcome](ctx, c.dialer.Conn(address), "/"+service+"/Decide", d)
}

// Register adds the formation service to s. A node registers the service even if it already belongs
// to a cluster, so that joining nodes can learn the cluster ID.
func (pa *Participant) Register(s *rpc.Server) error {
	desc := &grpc.ServiceDesc{ServiceName: service, HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{
		rpc.Unary("Hello", (*Participant).serveHello), rpc.Unary("Accept", (*Participant).serveAccept), rpc.Unary("Decide", (*Participant).serveDecide),
	}}
	return s.Handle(desc, pa, map[string]rpc.Roles{"Hello": rpc.Anyone, "Accept": rpc.Forming, "Decide": rpc.Forming | rpc.Storage})
}

var errUnknownCaller = errors.New("formation: caller is not authenticated")

func (pa *Participant) serveHello(ctx context.Context, h *formpb.Hello) (*formpb.Hello, error) {
	peer, ok := rpc.PeerFromContext(ctx)
	if !ok {
		return nil, errUnknownCaller
	}
	return pa.onHello(peer.Node, h)
}

func (pa *Participant) serveAccept(ctx context.Context, p *formpb.Plan) (*formpb.Outcome, error) {
	peer, ok := rpc.PeerFromContext(ctx)
	if !ok {
		return nil, errUnknownCaller
	}
	return pa.onAccept(peer.Node, p)
}

func (pa *Participant) serveDecide(ctx context.Context, d *formpb.Decision) (*formpb.Outcome, error) {
	peer, ok := rpc.PeerFromContext(ctx)
	if !ok {
		return nil, errUnknownCaller
	}
	return pa.onDecide(peer.Node, d)
}
