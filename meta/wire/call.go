package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
)

// op identifies the type of a request. The values are part of the wire format; 5 and 8 are
// reserved.
type op uint8

const (
	opPropose op = 1 // Request: an encoded command. Response: a Result.
	opQuery   op = 2 // Request: an encoded Query. Response: an Answer.
	// opOutcome looks up the outcome of a proposal. The request holds three u64 values (Index, Term
	// and After) and the request ID. The response is 0 if the outcome is unknown, 1 if the command
	// was never applied, or 2 followed by the Result.
	opOutcome op = 3
	// opHints queries a node for the leader of each group. The request has no payload. For each
	// group, the response holds the hint kind (u8), a drive ID (16 bytes), a term (u64) and a
	// committed index (u64). The kind is 0 for no hint, 1 for a follower's hint and 2 for a
	// leader's hint.
	opHints  op = 4
	opMove   op = 6 // Request: the source and destination drive IDs.
	opStatus op = 7 // Response: the node's raftgroup.Status as JSON.
	// opProposeInTerm proposes a command that is accepted only in the given term. The request holds the
	// term (u64), followed by the encoded command.
	opProposeInTerm   op = 9
	opNotifyIfRemoved op = 10 // Request: Raft ID u64, then the drive ID.
	opForceQuorum     op = 11 // Sent only by releases up to 0.5.0, and rejected.
	opSources         op = 12 // Response: the node's []replica.DriveSources as JSON.
	opRestore         op = 13 // Request: a replica.RestoreRequest as JSON.
	opEraseKept       op = 14 // Request: a drive ID, then a time in ns (u64).
	opSetAside        op = 15 // Request: the location of a damaged drive.
)

// isIdempotent reports whether a request can safely be resent to another node.
func (o op) isIdempotent() bool {
	return o != opPropose && o != opProposeInTerm && o != opMove && o != opRestore
}

// isRecoverable reports whether another node can take over a request that got no response. That
// node either executes the request again or determines its outcome.
func (o op) isRecoverable() bool { return o.isIdempotent() || o == opProposeInTerm }

// request is one item in a frame sent by a peerClient.
type request struct {
	number  uint64
	op      op
	timeout time.Duration
	group   uint32
	payload []byte
}

// requestOverhead is the encoded size of a request without its payload, in bytes.
const requestOverhead = 8 + 1 + 4 + 4 + 4

func (r *request) append(buf []byte) []byte {
	buf = binary.LittleEndian.AppendUint64(buf, r.number)
	buf = append(buf, byte(r.op))
	buf = binary.LittleEndian.AppendUint32(buf, uint32(min(r.timeout.Milliseconds(), maxTimeout.Milliseconds())))
	buf = binary.LittleEndian.AppendUint32(buf, r.group)
	buf = binary.LittleEndian.AppendUint32(buf, uint32(len(r.payload)))
	return append(buf, r.payload...)
}

// decodeRequests calls visit for each request in frame. Payloads alias the frame.
func decodeRequests(frame []byte, visit func(r request)) error {
	d, err := newFrameDecoder(frame)
	if err != nil {
		return err
	}
	for d.Off < len(d.Buf) {
		r := request{number: d.Uint64(), op: op(d.Uint8())}
		r.timeout = min(time.Duration(d.Uint32())*time.Millisecond, maxTimeout)
		r.group = d.Uint32()
		r.payload = d.Bytes(int(d.Uint32()))
		if d.Bad {
			return errMalformedFrame
		}
		visit(r)
	}
	return nil
}

// status is the outcome of a request. The values are part of the wire format.
type status uint8

const (
	statusOK         status = 0
	statusNotLeader  status = 1 // The request had no effect. The payload is the leader's drive ID, if known.
	statusOverloaded status = 2 // The request had no effect.
	statusUnknown    status = 3 // The request may have taken effect. The payload is an Outcome request.
	statusError      status = 4 // The payload is the error kind (u16) and the error message.
	statusKeepalive  status = 5 // The server has received all requests up to the given request number.
)

const (
	// flagFull indicates that the group's drives are full.
	flagFull = 1
	// flagLeader indicates that the responder leads the group, and that the response includes its
	// leaderState.
	flagLeader = 2
)

// leaderState holds a leader's term and a committed index. The zero value means unknown.
type leaderState struct{ term, committed uint64 }

// response is one item in a frame sent to a peerClient.
type response struct {
	number      uint64
	status      status
	full        bool
	leaderState leaderState
	group       uint32
	payload     []byte
}

const responseOverhead = 8 + 1 + 1 + 8 + 8 + 4 + 4

func (r *response) append(buf []byte) []byte {
	buf = binary.LittleEndian.AppendUint64(buf, r.number)
	var flags byte
	if r.full {
		flags |= flagFull
	}
	if r.leaderState.term != 0 {
		flags |= flagLeader
	}
	buf = append(buf, byte(r.status), flags)
	if r.leaderState.term != 0 {
		buf = appendLeaderState(buf, r.leaderState)
	}
	buf = binary.LittleEndian.AppendUint32(buf, r.group)
	buf = binary.LittleEndian.AppendUint32(buf, uint32(len(r.payload)))
	return append(buf, r.payload...)
}

// decodeResponses calls visit for each response in frame. Payloads alias the frame.
func decodeResponses(frame []byte, visit func(response)) error {
	d, err := newFrameDecoder(frame)
	if err != nil {
		return err
	}
	for d.Off < len(d.Buf) {
		a := response{number: d.Uint64(), status: status(d.Uint8())}
		flags := d.Uint8()
		a.full = flags&flagFull != 0
		if flags&flagLeader != 0 {
			a.leaderState = d.readLeaderState()
		}
		a.group = d.Uint32()
		a.payload = d.Bytes(int(d.Uint32()))
		if d.Bad {
			return errMalformedFrame
		}
		visit(a)
	}
	return nil
}

// err converts the response's status to an error. It returns nil if the request succeeded.
func (r *response) err() error {
	switch r.status {
	case statusOK:
		return nil
	case statusNotLeader:
		return replica.ErrNotLeader
	case statusOverloaded:
		return replica.ErrOverloaded
	case statusUnknown:
		d := newDecoder(r.payload)
		return &replica.UnknownOutcomeError{Group: r.group, Index: d.Uint64(), Term: d.Uint64(), After: d.Uint64()}
	case statusError:
		d := newDecoder(r.payload)
		k := kind.Kind(d.Uint16())
		if k == kind.NotLeader { // only statusNotLeader may claim that the request had no effect
			k = kind.Unknown
		}
		return kind.New(k, "%s", d.Rest())
	}
	return fmt.Errorf("wire: unknown response status %d", r.status)
}

// maxErrorLen is the maximum length of an error message on the wire, in bytes.
const maxErrorLen = 1 << 10

func encodeError(err error) []byte {
	text := kind.TruncateMessage(err.Error(), maxErrorLen)
	return append(binary.LittleEndian.AppendUint16(nil, uint16(kind.Of(err))), text...)
}

// encodeUnknownOutcomeError encodes the fields needed to look up a command with an unknown outcome.
func encodeUnknownOutcomeError(unknown *replica.UnknownOutcomeError) []byte {
	buf := make([]byte, 0, 3*8+len(unknown.Request))
	for _, v := range [...]uint64{unknown.Index, unknown.Term, unknown.After} {
		buf = binary.LittleEndian.AppendUint64(buf, v)
	}
	return append(buf, unknown.Request...)
}

func decodeUnknownOutcomeError(group uint32, payload []byte) *replica.UnknownOutcomeError {
	d := newDecoder(payload)
	u := &replica.UnknownOutcomeError{Group: group, Index: d.Uint64(), Term: d.Uint64(), After: d.Uint64()}
	if !d.Bad {
		u.Request = bytes.Clone(payload[d.Off:])
	}
	return u
}

func appendLeaderState(buf []byte, state leaderState) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(buf, state.term), state.committed)
}

func (d *decoder) readLeaderState() leaderState { return leaderState{d.Uint64(), d.Uint64()} }

// hint identifies a group's leader as reported by one node.
type hint struct {
	kind        hintKind
	drive       id.Drive
	leaderState leaderState // set only if kind is hintLeader
}

type hintKind uint8

const (
	hintNone     hintKind = 0
	hintFollower hintKind = 1 // the node has a follower replica, and hint.drive is its leader
	hintLeader   hintKind = 2 // the node leads the group, with the replica on hint.drive
)

const hintSize = 1 + id.Size + 8 + 8

func appendHints(buf []byte, hints []hint) []byte {
	buf = slices.Grow(buf, len(hints)*hintSize)
	for _, h := range hints {
		buf = appendLeaderState(append(append(buf, byte(h.kind)), h.drive[:]...), h.leaderState)
	}
	return buf
}

func decodeHints(payload []byte) []hint {
	d := newDecoder(payload)
	var out []hint
	for len(payload)-d.Off >= hintSize {
		out = append(out, hint{hintKind(d.Uint8()), d.readDrive(), d.readLeaderState()})
	}
	return out
}
