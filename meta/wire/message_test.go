package wire

import (
	"bytes"
	"reflect"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/meta/history"
	"holdfast/meta/replica"
)

func TestHistoriesAreInvisibleToOldReleases(t *testing.T) {
	h := history.History{Last: history.EntryID{Index: 1, Term: 2}}
	h.Recover(history.Recovery{ID: "a", Start: history.EntryID{Index: 3, Term: history.NextTerm(2, 1, 4)}})
	for _, kind := range []replica.ControlKind{replica.ClaimReport, replica.ClaimRequest} {
		in := []replica.Message{{Stamp: h.Stamp(), Checksum: 5, Control: &replica.Control{Kind: kind, Claim: &history.Claim{History: h, Active: true}}}}
		frame := encodeFrame(t, in)
		if out, err := decodeMessages(nil, frame); err != nil || !reflect.DeepEqual(in, out) {
			t.Errorf("got %+v, %v; want %+v", out, err, in)
		}
		var old pb.Message // a control message for raft ID 0 has no recipient
		if err := proto.Unmarshal(frame[bytes.Index(frame, []byte(stampPrefix)):], &old); err != nil || old.GetType() != pb.MsgUnreachable || old.GetTo() != 0 {
			t.Errorf("an old release reads %v, %v", &old, err)
		}
	}
}
