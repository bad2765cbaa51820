package wire

import (
	"context"
	"sync/atomic"

	"holdfast/internal/rpc"
)

// RPC method names. Snapshots use a gRPC service defined in proto/nodepb. Messages and requests use
// channels from package rpc.
const (
	methodMessages = "holdfast.meta.Groups/Messages"
	methodCalls    = "holdfast.meta.Groups/Calls"

	snapshotService = "holdfast.node.v1.Snapshots"
	methodSnapshot  = "Send"
)

// isOutdated reports whether stream is a channel on a path that is no longer used for its node.
func isOutdated(stream any) bool {
	c, ok := stream.(interface{ IsOutdated() bool })
	return ok && c.IsOutdated()
}

// frameChannel is an rpc.Channel that rejects incoming frames larger than maxFrameSize.
type frameChannel struct{ *rpc.Channel }

// Recv returns the next frame, which is valid until the next call to Recv.
func (f frameChannel) Recv() ([]byte, error) { return f.Channel.Recv(maxFrameSize) }

// sendOnlyChannel is a channel on which the peer sends nothing except the reason for closing it.
type sendOnlyChannel struct {
	*rpc.Channel
	closeErr atomic.Pointer[error]
}

// Send writes a frame. If the peer has closed the channel, it returns the peer's reason.
func (c *sendOnlyChannel) Send(frame []byte) error {
	err := c.Channel.Send(frame)
	if closeErr := c.closeErr.Load(); err != nil && closeErr != nil {
		return *closeErr
	}
	return err
}

func (t *Transport) openMessageStream(ctx context.Context, address string) (frameStream, error) {
	c, err := t.cfg.Dialer.Channel(ctx, address, methodMessages)
	if err != nil {
		return nil, err
	}
	o := &sendOnlyChannel{Channel: c}
	go func() {
		if _, err := c.Recv(0); err != nil {
			o.closeErr.Store(&err)
		}
		c.Close()
	}()
	return o, nil
}
