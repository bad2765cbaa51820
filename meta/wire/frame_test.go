package wire

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/replica"
)

func heartbeat(group uint32, from, to byte) replica.Message {
	return replica.Message{
		Group: group, From: id.Drive{from}, To: id.Drive{to},
		Raft: &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(uint64(from)), To: new(uint64(to)), Term: new(uint64(7)), Commit: new(uint64(9))},
	}
}

func appendMessage(group uint32, from, to byte, data []byte) replica.Message {
	m := heartbeat(group, from, to)
	m.Raft.Type = pb.MsgApp.Enum()
	m.Raft.Entries = []*pb.Entry{{Index: new(uint64(10)), Term: new(uint64(7)), Data: data}}
	return m
}

func encodeFrame(t testing.TB, msgs []replica.Message) []byte {
	t.Helper()
	var e messageEncoder
	e.reset(nil)
	for i := range msgs {
		if err := e.add(&msgs[i]); err != nil {
			t.Fatal(err)
		}
	}
	return e.buf
}

func messagesEqual(a, b replica.Message) bool {
	equal := proto.Equal(a.Raft, b.Raft) && (a.Raft == nil) == (b.Raft == nil)
	a.Raft, b.Raft = nil, nil
	return equal && reflect.DeepEqual(a, b)
}

func TestMessageRoundTrip(t *testing.T) {
	learner := heartbeat(4, 1, 2)
	learner.Learner = true
	lost := replica.Message{Group: 4, From: id.Drive{1}, To: id.Drive{2}, Control: &replica.Control{Kind: replica.ReplicaLost, From: 1, To: 2}}
	in := []replica.Message{
		heartbeat(1, 1, 2), appendMessage(2, 1, 2, bytes.Repeat([]byte("d"), 5000)), heartbeat(3, 3, 2), learner, lost,
		{Group: 5, From: id.Drive{1}, To: id.Drive{9}, Gone: 12, Generation: 3},
	}
	frame := encodeFrame(t, in)
	out, err := decodeMessages(nil, frame)
	if err != nil || len(out) != len(in) {
		t.Fatalf("%d messages, %v", len(out), err)
	}
	clear(frame) // the messages must not alias the frame
	for i := range in {
		if !messagesEqual(in[i], out[i]) {
			t.Errorf("message %d: %+v, want %+v", i, out[i], in[i])
		}
	}
}

func TestLongRunIsSplit(t *testing.T) {
	in := make([]replica.Message, maxRunLen+10)
	for i := range in {
		in[i] = replica.Message{Group: uint32(i), From: id.Drive{1}, To: id.Drive{2}, Gone: 1}
	}
	out, err := decodeMessages(nil, encodeFrame(t, in))
	if err != nil || len(out) != len(in) || out[maxRunLen+9].Group != maxRunLen+9 {
		t.Errorf("%d messages, %v", len(out), err)
	}
}

func TestLocalRaftMessagesAreRejected(t *testing.T) {
	for _, kind := range []pb.MessageType{
		pb.MsgHup, pb.MsgProp, pb.MsgSnap, pb.MsgStorageAppend, pb.MsgStorageApplyResp, pb.MsgReadIndex, pb.MsgCheckQuorum, pb.MsgForgetLeader,
	} {
		m := heartbeat(1, 1, 2)
		m.Raft.Type = kind.Enum()
		if _, err := decodeMessages(nil, encodeFrame(t, []replica.Message{m})); err == nil {
			t.Errorf("%s was accepted", kind)
		}
	}
	m := heartbeat(1, 1, 2)
	m.Raft.Responses = []*pb.Message{{}}
	if _, err := decodeMessages(nil, encodeFrame(t, []replica.Message{m})); err == nil {
		t.Error("a message with responses was accepted")
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(encodeFrame(f, []replica.Message{heartbeat(1, 1, 2), appendMessage(2, 1, 2, []byte("data")), {Group: 5, Gone: 12}}))
	f.Add([]byte{frameVersion})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, frame []byte) {
		msgs, err := decodeMessages(nil, frame)
		if err != nil {
			return
		}
		again, err := decodeMessages(nil, encodeFrame(t, msgs))
		if err != nil || len(again) != len(msgs) {
			t.Fatalf("%d of %d messages, %v", len(again), len(msgs), err)
		}
		for i := range msgs {
			if !messagesEqual(msgs[i], again[i]) {
				t.Fatalf("message %d: %+v, then %+v", i, msgs[i], again[i])
			}
		}
	})
}

func TestRequestResponseRoundTrip(t *testing.T) {
	requests := []request{
		{number: 1, op: opPropose, timeout: 8 * time.Second, group: 3, payload: []byte("command")},
		{number: 2, op: opHints, timeout: time.Millisecond, payload: []byte{}},
	}
	frame := []byte{frameVersion}
	for _, r := range requests {
		frame = r.append(frame)
	}
	var got []request
	if err := decodeRequests(frame, func(r request) { got = append(got, r) }); err != nil || !reflect.DeepEqual(got, requests) {
		t.Errorf("%+v, %v", got, err)
	}
	answers := []response{{number: 1, status: statusUnknown, full: true, group: 3, payload: encodeUnknownOutcomeError(&replica.UnknownOutcomeError{Index: 5, Term: 6, After: 4})}, {number: 2, leaderState: leaderState{7, 8}, payload: []byte{}}}
	frame = []byte{frameVersion}
	for _, a := range answers {
		frame = a.append(frame)
	}
	var back []response
	if err := decodeResponses(frame, func(a response) { back = append(back, a) }); err != nil || !reflect.DeepEqual(back, answers) {
		t.Errorf("%+v, %v", back, err)
	}
	if err := decodeResponses([]byte{frameVersion}, func(response) { t.Error("an empty frame has an answer") }); err != nil {
		t.Error(err)
	}
}

func TestResponseStatusToError(t *testing.T) {
	if err := (&response{status: statusUnknown, group: 4, payload: encodeUnknownOutcomeError(&replica.UnknownOutcomeError{Index: 5, Term: 6, After: 4})}).err(); !reflect.DeepEqual(err, &replica.UnknownOutcomeError{Group: 4, Index: 5, Term: 6, After: 4}) {
		t.Error(err)
	}
	if err := (&response{status: statusOverloaded}).err(); err != replica.ErrOverloaded {
		t.Error(err)
	}
	if err := (&response{status: statusError, payload: encodeError(kind.New(kind.Full, "no room"))}).err(); !kind.Is(err, kind.Full) || err.Error() != "no room" {
		t.Error(err)
	}
	// Only statusNotLeader may claim that a request had no effect. An error payload must not.
	if err := (&response{status: statusError, payload: encodeError(kind.New(kind.NotLeader, "x"))}).err(); kind.Is(err, kind.NotLeader) {
		t.Error(err)
	}
	if (&response{status: 77}).err() == nil {
		t.Error("an unknown status is a success")
	}
}

func FuzzCalls(f *testing.F) {
	r := request{number: 1, op: opQuery, timeout: time.Second, payload: []byte("query")}
	f.Add(r.append([]byte{frameVersion}))
	a := response{number: 1, status: statusOK, payload: appendHints(nil, []hint{{kind: hintLeader, drive: id.Drive{1}, leaderState: leaderState{3, 4}}})}
	f.Add(a.append([]byte{frameVersion}))
	f.Fuzz(func(t *testing.T, frame []byte) {
		total := 0
		_ = decodeRequests(frame, func(r request) {
			total += len(r.payload)
			_, _ = decodeSnapshotHeader(r.payload)
		})
		_ = decodeResponses(frame, func(a response) {
			_ = a.err()
			_ = decodeHints(a.payload)
			_, _, _ = decodeOutcome(a.payload)
		})
		if total > len(frame) {
			t.Fatal("payloads larger than the frame")
		}
	})
}

func TestDecodeTruncatedAndCorruptFrames(t *testing.T) {
	frame := encodeFrame(t, []replica.Message{heartbeat(1, 1, 2), appendMessage(2, 1, 3, []byte("data"))})
	for n := range frame {
		if msgs, err := decodeMessages(nil, frame[:n]); err == nil && len(msgs) > 1 {
			t.Errorf("%d of %d bytes give %d messages", n, len(frame), len(msgs))
		}
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		b := bytes.Clone(frame)
		b[rng.IntN(len(b))] ^= byte(1 + rng.IntN(255))
		_, _ = decodeMessages(nil, b)
	}
}
