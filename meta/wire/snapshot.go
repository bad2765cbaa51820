package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/meta/replica"
	"holdfast/proto/nodepb"
)

// Stream implements replica.Transport. It sends a snapshot on a dedicated stream, and returns once
// the receiver has the complete snapshot. There is no overall timeout, but Stream fails if the
// transfer stalls.
func (t *Transport) Stream(ctx context.Context, header replica.SnapshotHeader, nextChunk func() ([]byte, error)) error {
	address, err := t.driveAddress(header.To)
	if err != nil {
		return err
	}
	first, err := encodeSnapshotHeader(&header)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watch := time.AfterFunc(snapshotStallTimeout, func() { cancel(errStalled) })
	defer watch.Stop()
	defer context.AfterFunc(t.ctx, func() { cancel(replica.ErrClosed) })()
	progress := func() { watch.Reset(snapshotStallTimeout) }
	out, err := t.cfg.Dialer.Stream(ctx, address, "/"+snapshotService+"/"+methodSnapshot)
	if err == nil {
		defer out.Close()
		err = sendSnapshot(out, first, nextChunk, progress)
	}
	if err != nil {
		return fmt.Errorf("wire: send snapshot of group %d to %s: %w", header.Group, address, errors.Join(err, context.Cause(ctx)))
	}
	return nil
}

var errStalled = kind.New(kind.Timeout, "snapshot transfer stalled")

func sendSnapshot(stream *rpc.Stream, header []byte, nextChunk func() ([]byte, error), onProgress func()) (err error) {
	for chunk := header; err == nil; chunk, err = nextChunk() {
		if err := stream.Send(&rpc.Bulk{Data: chunk}); err == io.EOF {
			return ignoreEOF(stream.Recv(&nodepb.Empty{})) // read the receiver's error
		} else if err != nil {
			return err
		}
		onProgress()
	}
	if err != io.EOF {
		return err
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	return ignoreEOF(stream.Recv(&nodepb.Empty{})) // a clean close confirms that the whole snapshot was received
}

// receiveSnapshot receives a snapshot from a peer.
func (s *Service) receiveSnapshot(ctx context.Context, stream *rpc.Stream) error {
	select {
	case s.snapshots <- struct{}{}:
		defer func() { <-s.snapshots }()
	default:
		return kind.New(kind.Unavailable, "wire: too many concurrent snapshot transfers")
	}
	next := func() ([]byte, error) {
		chunk := rpc.Bulk{Room: allocChunk}
		got := make(chan error, 1)
		// If the transfer stalls, this goroutine exits when the stream is closed.
		go func() { got <- stream.Recv(&chunk) }()
		stall := time.NewTimer(snapshotStallTimeout)
		defer stall.Stop()
		select {
		case err := <-got:
			return chunk.Data, err
		case <-stall.C:
			return nil, errStalled
		}
	}
	first, err := next()
	if err != nil {
		return err
	}
	head, err := decodeSnapshotHeader(first)
	if err != nil {
		return err
	}
	return s.cfg.Host.ReceiveSnapshot(ctx, head, next)
}

// allocChunk allocates a buffer for an n-byte snapshot chunk. It returns an error if n exceeds
// maxFrameSize.
func allocChunk(n int) ([]byte, error) {
	if n > maxFrameSize {
		return nil, errMalformedFrame
	}
	return make([]byte, n), nil
}

// encodeSnapshotHeader encodes h in the following format:
//
//	version u8 | group u32 | flags u8 | source drive ID | destination drive ID | Raft message
func encodeSnapshotHeader(h *replica.SnapshotHeader) ([]byte, error) {
	buf := binary.LittleEndian.AppendUint32([]byte{frameVersion}, h.Group)
	var flags byte
	if h.Learner {
		flags |= flagLearner
	}
	buf = append(append(append(buf, flags), h.From[:]...), h.To[:]...)
	buf, err := proto.MarshalOptions{}.MarshalAppend(buf, h.Message)
	if err != nil {
		return nil, fmt.Errorf("wire: encode snapshot of group %d: %w", h.Group, err)
	}
	return buf, nil
}

func decodeSnapshotHeader(frame []byte) (h replica.SnapshotHeader, err error) {
	d, err := newFrameDecoder(frame)
	if err != nil {
		return h, err
	}
	h.Group = d.Uint32()
	flags := d.Uint8()
	h.Learner = flags&flagLearner != 0
	h.From, h.To = d.readDrive(), d.readDrive()
	raw := d.Rest()
	if d.Bad || flags&^flagLearner != 0 {
		return h, errMalformedFrame
	}
	h.Message = &pb.Message{}
	if err := proto.Unmarshal(raw, h.Message); err != nil {
		return h, fmt.Errorf("%w: %w", errMalformedFrame, err)
	}
	if h.Message.GetType() != pb.MsgSnap || h.Message.GetSnapshot().GetMetadata() == nil || len(h.Message.GetEntries())+len(h.Message.GetResponses()) > 0 {
		return h, fmt.Errorf("%w: not a snapshot", errMalformedFrame)
	}
	return h, nil
}
