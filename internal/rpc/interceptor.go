package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"holdfast/internal/id"
)

// clusterKey is the metadata key for the sender's cluster ID. The value is 32 hexadecimal digits,
// or empty if the sender has no cluster yet.
const clusterKey = "holdfast-cluster"

// interceptUnary adds authorization, a default deadline and panic recovery to every unary method.
func (s *Server) interceptUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
	ctx, c := s.startCall(ctx)
	defer c.finish()
	method, _ := grpc.Method(ctx)
	if err := s.admit(ctx, method); err != nil {
		return nil, err
	}
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, CallTimeout)
		defer cancel()
	}
	defer s.recoverPanic(ctx, method, &err)
	resp, err = handler(ctx, req)
	if err != nil {
		return nil, toStatus(err)
	}
	return resp, nil
}

// admit checks that the peer may call the method, and adds this node's cluster ID to the response
// header.
func (s *Server) admit(ctx context.Context, method string) error {
	p, ok := PeerFromContext(ctx)
	if !ok {
		return rejectionError(codeRole, "the call has no authenticated peer")
	}
	if err := grpc.SetHeader(ctx, metadata.Pairs(clusterKey, formatClusterID(s.identity.cfg.Cluster()))); err != nil {
		return err
	}
	md, _ := metadata.FromIncomingContext(ctx)
	theirs, err := parseClusterID(md)
	if err != nil {
		return rejectionError(codeCluster, "%v", err)
	}
	return s.authorize(p, theirs, method)
}

// authorize returns an error if p may not call the method.
func (s *Server) authorize(p Peer, peerCluster id.Cluster, method string) error {
	roles, own := s.methods[method], s.identity.cfg.Cluster()
	if !s.identity.peer.Trusts(p.authority) { // The connection predates a secret rotation.
		return rejectionError(codeRole, "%s", ErrFormerSecret)
	}
	if peerCluster != own && (roles&Forming == 0 || !peerCluster.IsZero() && !own.IsZero()) {
		why := fmt.Sprintf("peer %s belongs to %s, but this node belongs to %s", p.Node, describeCluster(peerCluster), describeCluster(own))
		s.identity.rejections.record(p.Address, why)
		return rejectionError(codeCluster, "%s", why)
	}
	if roles&p.Role == 0 {
		why := fmt.Sprintf("%s is not allowed for a node in role %q", method, p.Role)
		s.identity.rejections.record(p.Address, why)
		return rejectionError(codeRole, "%s", why)
	}
	if cfg := &s.identity.cfg; cfg.Roster != nil && !p.hasRoster && roles&Forming == 0 && !cfg.IsOldMember(p.Node) {
		return status.Error(codes.Unavailable, errUnknownOldPeer.Error())
	}
	return nil
}

func formatClusterID(c id.Cluster) string {
	if c.IsZero() {
		return ""
	}
	return c.String()
}

func describeCluster(c id.Cluster) string {
	if c.IsZero() {
		return "no cluster yet"
	}
	return "cluster " + c.String()
}

// parseClusterID returns the cluster ID in md, or zero if there is none.
func parseClusterID(md metadata.MD) (id.Cluster, error) {
	all := md[clusterKey]
	if len(all) == 0 || len(all) == 1 && all[0] == "" {
		return id.Cluster{}, nil
	}
	c, err := id.Parse[id.Cluster](all[0])
	if err != nil || len(all) > 1 {
		return id.Cluster{}, fmt.Errorf("rpc: the peer sent an invalid cluster ID")
	}
	return c, nil
}

// recoverPanic converts a handler's panic to an error, so that one bad request cannot crash the
// node.
func (s *Server) recoverPanic(ctx context.Context, method string, err *error) {
	if r := recover(); r != nil {
		s.identity.cfg.Logger.LogAttrs(ctx, slog.LevelError, "panic in RPC handler; please report this as a bug",
			slog.String("method", method), slog.Any("panic", r), slog.String("stack", string(debug.Stack())))
		*err = status.Errorf(codes.Unknown, "%s: internal error; see the peer's log", method)
	}
}
