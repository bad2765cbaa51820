package replica

import (
	"context"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/raftlog"
)

// Message is a message between two replicas of a group on different drives. The values that its
// fields point to are shared by the sender and the receivers, and must not be modified.
type Message struct {
	Group    uint32
	From, To id.Drive
	// Learner is set if the recipient is a learner in the sender's configuration. Only then may the
	// receiving drive create an empty replica for the recipient's raft ID.
	Learner bool
	// Gone, if not zero, is the raft ID of a replica on the receiving drive that was permanently
	// removed from the group. Exactly one of Gone, Raft and Control is set.
	Gone uint64
	// Generation is the generation of the sender of Gone (see history.Generation).
	Generation uint16
	// Raft is a Raft protocol message.
	Raft *pb.Message
	// Control is a control message, which is handled outside Raft.
	Control *Control
	// Stamp summarizes the sender's history, and Checksum is the checksum of the entry Stamp.Last, or 0.
	// Both are zero in snapshots, in removal notices from other hosts, and from releases up to 0.5.0.
	Stamp    history.Stamp
	Checksum uint32

	staged *stagedRange // for MsgSnap, the range that holds the received chunks
}

// Transport carries messages to the drives of other processes.
type Transport interface {
	// Send sends messages that are all addressed to the same drive. It must not block or retain the
	// slice, and must be safe for concurrent use. It may drop, duplicate or reorder messages.
	Send(msgs []Message)
	// Stream sends a snapshot. It sends the header, and then calls nextChunk for more data until
	// nextChunk returns io.EOF. Stream returns when the receiver has stored all chunks and passed
	// header.Message to its replica.
	Stream(ctx context.Context, header SnapshotHeader, nextChunk func() ([]byte, error)) error
}

// messageOverhead is the estimated size of a message in bytes, excluding its entries.
const messageOverhead = 256

func (m *Message) size() int { return messageOverhead + raftlog.DataBytes(m.Raft.GetEntries()) }

// router delivers messages for local drives directly to their loops, and passes all others to
// Config.Transport.
type router struct{ h *Host }

func (r router) Send(msgs []Message) {
	if l := r.h.driveLoop(msgs[0].To); l != nil {
		l.in.addMessages(msgs)
	} else if r.h.cfg.Transport != nil {
		r.h.cfg.Transport.Send(msgs)
	}
}

func (r router) Stream(ctx context.Context, header SnapshotHeader, nextChunk func() ([]byte, error)) error {
	if r.h.driveLoop(header.To) == nil && r.h.cfg.Transport != nil {
		return r.h.cfg.Transport.Stream(ctx, header, nextChunk)
	}
	return r.h.ReceiveSnapshot(ctx, header, nextChunk)
}
