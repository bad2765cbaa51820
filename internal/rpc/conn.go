package rpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"holdfast/internal/kind"
)

// conn is a lightweight handle for calling the peer at an address. Each call acquires a gRPC
// connection (a link) from the pool.
type conn struct {
	pool    *Pool
	address string
}

// Invoke implements grpc.ClientConnInterface.
func (c *conn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	l, err := c.pool.acquireLink(linkKey{c.address, 0})
	if err != nil {
		return c.notSentError(err, method)
	}
	defer c.pool.releaseLink(l)
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, CallTimeout)
		defer cancel()
	}
	var (
		header metadata.MD
		to     peer.Peer
	)
	opts = append(opts, grpc.Header(&header), grpc.Peer(&to))
	if err := l.conn.Invoke(c.outgoingContext(ctx), method, args, reply, opts...); err != nil {
		return c.callError(l, err, method, to.Addr != nil)
	}
	if err := c.checkCluster(header); err != nil {
		return err
	}
	return nil
}

// notSentError returns the error for a call that failed before it was sent.
func (c *conn) notSentError(err error, method string) error {
	return kind.Wrap(kind.Unavailable, fmt.Errorf("%w, %w", ErrNotSent, err), "rpc: %s at %s", method, c.address)
}

// outgoingContext adds this node's cluster ID to the call metadata.
func (c *conn) outgoingContext(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, clusterKey, formatClusterID(c.pool.identity.cfg.Cluster()))
}

// checkCluster rejects a response from a node of a different cluster. This is a second line of
// defense, since such a node should already have rejected the call.
func (c *conn) checkCluster(header metadata.MD) error {
	theirs, err := parseClusterID(header)
	if err != nil {
		return kind.Wrap(kind.Unavailable, ErrCluster, "rpc: peer %s: %v", c.address, err)
	}
	own := c.pool.identity.cfg.Cluster()
	if theirs != own && !theirs.IsZero() && !own.IsZero() {
		why := fmt.Sprintf("it belongs to %s, but this node belongs to %s", describeCluster(theirs), describeCluster(own))
		c.pool.identity.rejections.record(c.address, why)
		return kind.Wrap(kind.Unavailable, ErrCluster, "rpc: peer %s: %s", c.address, why)
	}
	return nil
}

// callError converts a gRPC error to the error that is returned to the caller.
func (c *conn) callError(l *link, err error, method string, sent bool) error {
	if code := status.Code(err); !sent && (code == codes.Unavailable || code == codes.DeadlineExceeded) {
		if cause := l.failure.Load(); cause != nil { // Report the underlying dial or handshake error.
			k := kind.Unavailable
			if code == codes.DeadlineExceeded {
				k = kind.Timeout
			}
			return kind.Wrap(k, fmt.Errorf("%w, %w", ErrNotSent, *cause), "rpc: %s at %s", method, c.address)
		}
	}
	text := status.Convert(err).Message()
	err = fromStatus(err, method, c.address, sent)
	if errors.Is(err, ErrRefused) {
		c.pool.identity.rejections.record(c.address, "the peer rejected this node: "+text)
	}
	return err
}

// NewStream implements grpc.ClientConnInterface. It always returns an error. Use Pool.Stream or
// Pool.Exchange to open a stream.
func (c *conn) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, kind.New(kind.NotImplemented, "rpc: %s at %s: use Pool.Stream to open streams", method, c.address)
}
