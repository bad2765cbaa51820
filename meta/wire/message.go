package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/raftlog"
	"holdfast/meta/replica"
)

// errMalformedFrame is returned for data that is not a valid frame of this version.
var errMalformedFrame = errors.New("wire: malformed frame")

const (
	// frameVersion is the first byte of every frame.
	frameVersion = 1
	// targetFrameSize is the size in bytes at which a frame is considered full. Further items go
	// into the next frame.
	targetFrameSize = 1 << 20
	// maxFrameSize is the maximum frame size in bytes. It allows for a full frame plus one item that
	// holds the largest possible command.
	maxFrameSize = targetFrameSize + raftlog.MaxCommand + 1<<20
	// maxRunLen is the maximum number of messages in a run. A run is a sequence of messages with the
	// same source and destination drives, which are encoded once in a shared header.
	maxRunLen = math.MaxUint16
	// raftIDBits is the width of the raft ID in a removal notice. The remaining bits hold the
	// generation. Releases up to 0.4.0 ignore a notice in which they are not zero.
	raftIDBits = 48
)

// Message flags.
const (
	flagLearner = 1 << iota
	flagGone
	flagRaft
	allFlags = 1<<iota - 1
)

// messageEncoder appends messages to a frame; see doc.go for the format.
type messageEncoder struct {
	buf         []byte
	from, to    id.Drive
	countOffset int // offset in buf of the current run's message count; 0 before the first run
	count       int
}

func (e *messageEncoder) reset(buf []byte) {
	*e = messageEncoder{buf: append(buf[:0], frameVersion)}
}

func (e *messageEncoder) empty() bool { return len(e.buf) <= 1 }

// add appends m to the frame. On error the frame is unchanged.
func (e *messageEncoder) add(m *replica.Message) error {
	mark := *e
	if e.countOffset == 0 || e.count == maxRunLen || m.From != e.from || m.To != e.to {
		e.from, e.to, e.count = m.From, m.To, 0
		e.buf = append(append(e.buf, m.To[:]...), m.From[:]...)
		e.countOffset = len(e.buf)
		e.buf = append(e.buf, 0, 0)
	}
	var flags byte
	if m.Learner {
		flags |= flagLearner
	}
	if m.Gone != 0 {
		flags |= flagGone
	}
	raft := m.Raft
	if m.Control != nil {
		var err error
		if raft, err = controlToRaft(m.Control); err != nil {
			*e = mark
			return err
		}
	}
	if raft != nil {
		flags |= flagRaft
	}
	e.buf = binary.LittleEndian.AppendUint32(append(e.buf, flags), m.Group)
	if m.Gone != 0 {
		e.buf = binary.LittleEndian.AppendUint64(e.buf, m.Gone|uint64(m.Generation)<<raftIDBits)
	}
	if raft != nil {
		at := len(e.buf)
		buf, err := proto.MarshalOptions{}.MarshalAppend(appendStamp(append(e.buf, 0, 0, 0, 0), m), raft)
		if err != nil || len(buf) > maxFrameSize {
			*e = mark
			return errors.Join(fmt.Errorf("wire: cannot encode message of %d bytes for group %d", len(buf)-at, m.Group), err)
		}
		binary.LittleEndian.PutUint32(buf[at:], uint32(len(buf)-at-4))
		e.buf = buf
	}
	e.count++
	binary.LittleEndian.PutUint16(e.buf[e.countOffset:], uint16(e.count))
	return nil
}

// decodeMessages appends the messages in frame to dst and returns the extended slice. The messages
// do not alias the frame.
func decodeMessages(dst []replica.Message, frame []byte) ([]replica.Message, error) {
	d, err := newFrameDecoder(frame)
	if err != nil {
		return dst, err
	}
	for d.Off < len(d.Buf) {
		to, from := d.readDrive(), d.readDrive()
		count := int(d.Uint16())
		if d.Bad || count == 0 {
			return dst, errMalformedFrame
		}
		for range count {
			m := replica.Message{From: from, To: to}
			if err := d.readMessage(&m); err != nil {
				return dst, err
			}
			dst = append(dst, m)
		}
	}
	return dst, nil
}

func (d *decoder) readMessage(m *replica.Message) error {
	flags := d.Uint8()
	m.Group = d.Uint32()
	m.Learner = flags&flagLearner != 0
	if flags&flagGone != 0 {
		gone := d.Uint64()
		m.Gone, m.Generation = gone&(1<<raftIDBits-1), uint16(gone>>raftIDBits)
	}
	var raw []byte
	if flags&flagRaft != 0 {
		raw = d.Bytes(int(d.Uint32()))
	}
	if d.Bad || flags&^allFlags != 0 || (m.Gone != 0) == (flags&flagRaft != 0) {
		return errMalformedFrame
	}
	if flags&flagRaft == 0 {
		return nil
	}
	raft := &pb.Message{}
	if err := proto.Unmarshal(cutStamp(raw, m), raft); err != nil {
		return fmt.Errorf("%w: %w", errMalformedFrame, err)
	}
	var err error
	if m.Control, err = controlFromRaft(raft); m.Control != nil || err != nil {
		return err
	}
	m.Raft = raft
	if !isPeerMessage(m.Raft.GetType()) || len(m.Raft.GetResponses()) > 0 || m.Raft.GetSnapshot() != nil {
		return fmt.Errorf("%w: unexpected message of type %s", errMalformedFrame, m.Raft.GetType())
	}
	return nil
}

// stampPrefix is the protobuf tag of field 1000, followed by stampLen. A stamp is sent as this unknown
// field of the Raft message, which older releases ignore.
const stampPrefix, stampLen = "\xc2\x3e\x2c", 5*8 + 4

func appendStamp(b []byte, m *replica.Message) []byte {
	s := &m.Stamp
	if *s == (history.Stamp{}) && m.Checksum == 0 {
		return b
	}
	b = append(b, stampPrefix...)
	for _, n := range [...]uint64{s.Last.Index, s.Last.Term, s.Previous.Index, s.Previous.Term, s.Recovery} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return binary.LittleEndian.AppendUint32(b, m.Checksum)
}

// cutStamp moves the stamp at the start of an encoded Raft message, if any, to m, and returns the rest.
func cutStamp(raw []byte, m *replica.Message) []byte {
	rest, found := bytes.CutPrefix(raw, []byte(stampPrefix))
	if !found || len(rest) < stampLen {
		return raw
	}
	d, s := newDecoder(rest), &m.Stamp
	s.Last.Index, s.Last.Term, s.Previous.Index, s.Previous.Term = d.Uint64(), d.Uint64(), d.Uint64(), d.Uint64()
	s.Recovery, m.Checksum = d.Uint64(), d.Uint32()
	return d.Rest()
}

// isPeerMessage reports whether Raft messages of type t may be received from other replicas on the
// message stream. Snapshots use a separate stream, and the remaining types are internal to a
// replica. Accepting such messages here could harm the replica.
func isPeerMessage(t pb.MessageType) bool {
	switch t {
	case pb.MsgApp, pb.MsgAppResp, pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgVote, pb.MsgVoteResp,
		pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgTimeoutNow:
		return true
	}
	return false
}
