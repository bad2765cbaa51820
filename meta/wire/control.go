package wire

import (
	"encoding/json"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/meta/history"
	"holdfast/meta/replica"
)

// Control messages travel as Raft messages of two types that Raft itself never sends between nodes.
// All supported protocol levels use this encoding, so it must stay compatible with other releases:
//
//	message              Raft type          reject  context
//	LeadershipOffer      MsgTransferLeader  false   empty
//	LeadershipDecline    MsgTransferLeader  true    empty
//	StateRequest         MsgTransferLeader  true    '='
//	ReplicaLost          MsgUnreachable     false   empty
//	RemovalCheckRequest  MsgUnreachable     false   drive ID (16)
//	RemovalCheckReply    MsgUnreachable     false   drive ID (16) | '=' | reason
//	StateOffer           MsgUnreachable     true    16 zero bytes | '='
//	ClaimReport          MsgUnreachable     false   16 zero bytes | '!' | history.Claim as JSON
//	ClaimRequest         MsgUnreachable     false   16 zero bytes | '?' | history.Claim as JSON
//
// Release 0.2.0 reads a StateRequest as a LeadershipDecline, which is harmless. A StateOffer also
// sets the index and the log term. Releases up to 0.4.0 read it as a RemovalCheckReply for an
// unknown drive, and ignore it. Releases up to 0.5.0 ignore claims for the same reason.

const (
	// reasonSeparator separates the drive ID from the reason in the Context field of a
	// RemovalCheckReply.
	reasonSeparator = '='
	// stateRequestMarker distinguishes a StateRequest from a LeadershipDecline.
	stateRequestMarker = '='
	// claimReportMarker and claimRequestMarker take the place of reasonSeparator.
	claimReportMarker, claimRequestMarker = '!', '?'
)

// controlToRaft encodes a control message as a Raft message.
func controlToRaft(c *replica.Control) (*pb.Message, error) {
	m := &pb.Message{From: new(c.From), To: new(c.To)}
	switch c.Kind {
	case replica.LeadershipOffer:
		m.Type = pb.MsgTransferLeader.Enum()
	case replica.LeadershipDecline:
		m.Type, m.Reject = pb.MsgTransferLeader.Enum(), new(true)
	case replica.StateRequest:
		m.Type, m.Reject, m.Context = pb.MsgTransferLeader.Enum(), new(true), []byte{stateRequestMarker}
	case replica.StateOffer:
		m.Type, m.Reject, m.Context = pb.MsgUnreachable.Enum(), new(true), []byte{id.Size: reasonSeparator}
		m.Index, m.LogTerm = new(c.Index), new(c.Term)
	case replica.ClaimReport, replica.ClaimRequest:
		claim, err := json.Marshal(c.Claim)
		if err != nil {
			return nil, err
		}
		m.Type, m.Context = pb.MsgUnreachable.Enum(), append([]byte{id.Size: claimReportMarker}, claim...)
		if c.Kind == replica.ClaimRequest {
			m.Context[id.Size] = claimRequestMarker
		}
	case replica.ReplicaLost:
		if m.Type = pb.MsgUnreachable.Enum(); c.Index != 0 {
			m.Index = new(c.Index)
		}
	case replica.RemovalCheckRequest:
		m.Type, m.Context = pb.MsgUnreachable.Enum(), c.Drive[:]
	case replica.RemovalCheckReply:
		m.Type, m.Context = pb.MsgUnreachable.Enum(), append(append(c.Drive[:], reasonSeparator), c.Reason...)
	default:
		return nil, fmt.Errorf("wire: unknown control message kind %d", c.Kind)
	}
	return m, nil
}

// controlFromRaft decodes the control message in m. It returns nil for an ordinary Raft message.
func controlFromRaft(m *pb.Message) (*replica.Control, error) {
	c := &replica.Control{From: m.GetFrom(), To: m.GetTo()}
	switch text := m.GetContext(); m.GetType() {
	case pb.MsgTransferLeader:
		switch {
		case !m.GetReject():
			c.Kind = replica.LeadershipOffer
		case len(text) > 0:
			c.Kind = replica.StateRequest
		default:
			c.Kind = replica.LeadershipDecline
		}
	case pb.MsgUnreachable:
		switch {
		case m.GetReject():
			c.Kind, c.Index, c.Term = replica.StateOffer, m.GetIndex(), m.GetLogTerm()
		case len(text) == 0:
			c.Kind, c.Index = replica.ReplicaLost, m.GetIndex()
		case len(text) < id.Size:
			return nil, fmt.Errorf("%w: drive ID is too short: %d bytes", errMalformedFrame, len(text))
		case len(text) == id.Size:
			c.Kind, c.Drive = replica.RemovalCheckRequest, id.Drive(text)
		case text[id.Size] == claimReportMarker || text[id.Size] == claimRequestMarker:
			if c.Kind, c.Claim = replica.ClaimReport, new(history.Claim); text[id.Size] == claimRequestMarker {
				c.Kind = replica.ClaimRequest
			}
			if err := json.Unmarshal(text[id.Size+1:], c.Claim); err != nil {
				return nil, fmt.Errorf("%w: %w", errMalformedFrame, err)
			}
		default:
			c.Kind, c.Drive, c.Reason = replica.RemovalCheckReply, id.Drive(text[:id.Size]), string(text[id.Size+1:])
		}
	default:
		return nil, nil
	}
	return c, nil
}
