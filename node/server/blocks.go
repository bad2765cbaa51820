package server

import (
	"context"
	"errors"
	"io"

	"holdfast/internal/buffer"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/node"
	"holdfast/node/messages"
	"holdfast/proto/nodepb"
)

// handleWrite serves a Write stream, which carries a sequence of shards.
func (s *Server) handleWrite(ctx context.Context, stream *rpc.Stream) error {
	for {
		m, err := s.receiveMessage(stream.Next, node.MaxBlockLen)
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = s.writeShard(ctx, stream, m)
		}
		if err != nil {
			return err
		}
	}
}

// writeMessage is a WriteRequest together with its block.
type writeMessage struct {
	nodepb.WriteRequest
	block *[]byte // nil if the message carries no block
}

// receiveMessage receives one message. It reads the message's block into an aligned buffer, so that
// the drive can write the block without copying it.
func (s *Server) receiveMessage(receive func(any) error, maxBlockLen int) (*writeMessage, error) {
	m := &writeMessage{}
	err := receive(&rpc.Bulk{Message: &m.WriteRequest, Room: func(n int) ([]byte, error) {
		if n > maxBlockLen {
			return nil, kind.New(kind.InvalidArgument, "server: block of %d bytes exceeds the limit of %d", n, maxBlockLen)
		}
		m.block = buffer.Get(n + node.BlockTrailer)
		*m.block = (*m.block)[:n]
		return *m.block, nil
	}})
	return m, err
}

// errNoCommit means that the client closed the stream before committing the shard.
var errNoCommit = errors.New("server: the stream ended without a commit")

// writeShard receives and stores one shard, whose first message is m.
func (s *Server) writeShard(ctx context.Context, stream *rpc.Stream, m *writeMessage) error {
	if m.Open == nil {
		return kind.New(kind.InvalidArgument, "server: the first message of a shard must include its geometry")
	}
	spec, err := messages.ToSpec(m.Open)
	if err != nil {
		return err
	}
	g, err := s.lookupGate(m.Drive)
	if err != nil {
		return err
	}
	if !s.tryBeginWrite() {
		return kind.New(kind.Unavailable, "server: node %s is stopping", s.cfg.Node)
	}
	defer s.writing.Done()
	ctx = requestContext(ctx, m.Background)
	var w node.Writer
	if err := g.do(ctx, func(d node.Drive) error { w, err = d.Create(ctx, spec); return err }); err != nil {
		return err
	}
	defer w.Abort()
	for n := 0; ; n++ {
		if err := s.writeBlock(ctx, g, w, m); err != nil {
			return err
		}
		if m.Commit {
			if err := g.do(ctx, func(node.Drive) error { return w.Commit(ctx) }); err != nil {
				return err
			}
			return stream.Send(&nodepb.Empty{})
		}
		if n == 0 { // Acknowledge the first block, so that the client knows that this drive has accepted the shard.
			if err := stream.Send(&nodepb.Empty{}); err != nil {
				return err
			}
		}
		if m, err = s.receiveMessage(stream.Recv, int(spec.BlockLen)); err == io.EOF {
			return kind.Wrap(kind.Canceled, errNoCommit, "server")
		} else if err != nil {
			return err
		}
		if m.Open != nil {
			return kind.New(kind.InvalidArgument, "server: received a new shard before the previous one was committed")
		}
	}
}

// writeBlock writes the block in m to the drive. It does nothing if m is a commit message that
// carries no block.
func (s *Server) writeBlock(ctx context.Context, g *driveGate, w node.Writer, m *writeMessage) error {
	if m.block == nil {
		if !m.Commit {
			return kind.New(kind.InvalidArgument, "server: message contains neither a block nor a commit")
		}
		return nil
	}
	defer buffer.Put(m.block)
	sum := m.GetSum()
	if m.Sum == nil { // older releases send no checksum
		sum = node.Checksum(*m.block)
	}
	return g.do(ctx, func(node.Drive) error { return w.WriteBlock(ctx, *m.block, sum) })
}

// handleRead serves a Read stream, responding to each request with a range of a block.
func (s *Server) handleRead(ctx context.Context, stream *rpc.Stream) error {
	for {
		var q nodepb.ReadRequest
		if err := stream.Next(&q); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		b, sum, err := s.readBlock(ctx, &q)
		if err != nil {
			return err
		}
		if err := stream.Send(&rpc.Bulk{Message: &nodepb.ReadAnswer{Sum: &sum}, Given: b}); err != nil {
			return err
		}
	}
}

func (s *Server) readBlock(ctx context.Context, req *nodepb.ReadRequest) (data *[]byte, sum uint64, err error) {
	g, err := s.lookupGate(req.GetDrive())
	if err != nil {
		return nil, 0, err
	}
	want, err := messages.ToSpec(req.GetWant())
	if err != nil {
		return nil, 0, err
	}
	if req.GetLen() > node.MaxBlockLen || req.GetOff() > node.MaxBlockLen || uint64(req.GetBlock()) >= uint64(want.Blocks()) {
		return nil, 0, kind.New(kind.InvalidArgument, "server: read of %d bytes from block %d of shard %s is out of range", req.GetLen(), req.GetBlock(), want.Shard)
	}
	data = buffer.Get(int(req.GetLen()))
	ctx = node.WithReadEnd(requestContext(ctx, req.GetBackground()), int(req.GetReadEnd()))
	err = g.do(ctx, func(d node.Drive) (err error) {
		sum, err = d.ReadBlock(ctx, want, int(req.GetBlock()), int(req.GetOff()), *data)
		return err
	})
	return data, sum, err
}
