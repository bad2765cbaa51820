package wire

import (
	"bytes"
	"reflect"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/id"
	"holdfast/meta/replica"
)

// Other releases depend on this exact encoding of control messages.
func TestControlMessageWireFormat(t *testing.T) {
	drive := id.Drive{7, 8, 9}
	message := func(kind pb.MessageType, reject bool, context string) *pb.Message {
		m := &pb.Message{Type: kind.Enum(), From: new(uint64(3)), To: new(uint64(4))}
		if reject {
			m.Reject = &reject
		}
		if context != "" {
			m.Context = []byte(context)
		}
		return m
	}
	offer := message(pb.MsgUnreachable, true, string(make([]byte, id.Size))+"=")
	offer.Index, offer.LogTerm = new(uint64(9)), new(uint64(2))
	for _, c := range []struct {
		control replica.Control
		raft    *pb.Message
	}{
		{replica.Control{Kind: replica.StateOffer, Index: 9, Term: 2}, offer},
		{replica.Control{Kind: replica.LeadershipOffer}, message(pb.MsgTransferLeader, false, "")},
		{replica.Control{Kind: replica.LeadershipDecline}, message(pb.MsgTransferLeader, true, "")},
		{replica.Control{Kind: replica.StateRequest}, message(pb.MsgTransferLeader, true, "=")},
		{replica.Control{Kind: replica.ReplicaLost}, message(pb.MsgUnreachable, false, "")},
		{replica.Control{Kind: replica.RemovalCheckRequest, Drive: drive}, message(pb.MsgUnreachable, false, string(drive[:]))},
		{replica.Control{Kind: replica.RemovalCheckReply, Drive: drive}, message(pb.MsgUnreachable, false, string(drive[:])+"=")},
		{replica.Control{Kind: replica.RemovalCheckReply, Drive: drive, Reason: "no"}, message(pb.MsgUnreachable, false, string(drive[:])+"=no")},
	} {
		c.control.From, c.control.To = 3, 4
		m := replica.Message{Group: 5, From: id.Drive{1}, To: id.Drive{2}}
		now, before := m, m
		now.Control, before.Raft = &c.control, c.raft
		frame := encodeFrame(t, []replica.Message{now})
		if want := encodeFrame(t, []replica.Message{before}); !bytes.Equal(frame, want) {
			t.Errorf("%+v is\n%x, want\n%x", c.control, frame, want)
		}
		if got, err := decodeMessages(nil, frame); err != nil || len(got) != 1 || !reflect.DeepEqual(got[0], now) {
			t.Errorf("%+v decoded as %+v, %v", c.control, got, err)
		}
	}
	short := replica.Message{Group: 5, Raft: message(pb.MsgUnreachable, false, "short")}
	if got, err := decodeMessages(nil, encodeFrame(t, []replica.Message{short})); err == nil {
		t.Errorf("a message with a truncated drive ID decoded as %+v", got)
	}
}
