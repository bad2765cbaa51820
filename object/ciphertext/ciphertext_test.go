package ciphertext_test

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"testing"
	"testing/iotest"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"holdfast/internal/id"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

func testPart(number uint32, size uint64) *metapb.Part {
	return &metapb.Part{Number: number, Size: size, WrappedKey: make([]byte, 61), StreamId: bytes.Repeat([]byte{byte(number)}, id.Size)}
}

func streamOf(p *metapb.Part) []byte {
	return bytes.Repeat([]byte{byte(p.Number)}, int(seal.SealedLen(int64(p.Size))))
}

func encode(parts ...*metapb.Part) []byte {
	var body bytes.Buffer
	for _, p := range parts {
		_ = ciphertext.WriteFrame(&body, p, func(w io.Writer) error { _, err := w.Write(streamOf(p)); return err })
	}
	return body.Bytes()
}

func decode(body io.Reader) (parts []*metapb.Part, streams [][]byte, err error) {
	for {
		p, r, err := ciphertext.ReadFrame(body)
		if errors.Is(err, io.EOF) {
			return parts, streams, nil
		}
		if err != nil {
			return nil, nil, err
		}
		stream, err := io.ReadAll(r)
		if err != nil {
			return nil, nil, err
		}
		parts, streams = append(parts, p), append(streams, stream)
	}
}

func TestFramesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var want []*metapb.Part
		for i, size := range rapid.SliceOfN(rapid.Uint64Range(0, 2*seal.ChunkSize+1), 0, 4).Draw(t, "sizes") {
			want = append(want, testPart(uint32(i+1), size))
		}
		body := encode(want...)
		got, streams, err := decode(iotest.DataErrReader(bytes.NewReader(body)))
		if err != nil || len(got) != len(want) || int64(len(body)) != ciphertext.BodySize(want) {
			t.Fatalf("%d parts in %d bytes, %v; want %d in %d", len(got), len(body), err, len(want), ciphertext.BodySize(want))
		}
		for i := range want {
			if !proto.Equal(got[i], want[i]) || !bytes.Equal(streams[i], streamOf(want[i])) {
				t.Fatalf("part %d differs", i+1)
			}
		}
	})
}

func TestEveryChangeToFrameIsDetected(t *testing.T) {
	body := encode(testPart(3, 20))
	for i := range body {
		changed := bytes.Clone(body)
		changed[i] ^= 1
		if _, _, err := decode(bytes.NewReader(changed)); err == nil {
			t.Errorf("a flipped bit in byte %d was not detected", i)
		}
		if _, _, err := decode(bytes.NewReader(body[:i])); err == nil && i > 0 {
			t.Errorf("truncation to %d bytes was not detected", i)
		}
	}
}

func TestFrameCannotReferenceStoredData(t *testing.T) {
	p := testPart(1, 0)
	p.DataId, p.Inline, p.Placement = make([]byte, id.Size), []byte("x"), &metapb.Placement{Refs: 1}
	record, err := proto.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := ciphertext.ReadFrame(bytes.NewReader(append([]byte{0, byte(len(record))}, record...)))
	if err != nil || !proto.Equal(got, testPart(1, 0)) {
		t.Errorf("got %v, %v", got, err)
	}
}

func testDescriptor() *ciphertext.Descriptor {
	return &ciphertext.Descriptor{
		Version: id.Version{1}, Bucket: id.Bucket{2}, RewrappedMs: 3, KeyName: "backup", Stream: make([]byte, id.Size), ETag: "e-2", Size: 4, Multipart: true, Parts: 2, Skipped: 1,
		Envelope: seal.Envelope{Version: seal.EnvelopeVersion, Salt: make([]byte, 32), WrappedKey: make([]byte, 60), Commitment: make([]byte, 32)},
	}
}

func TestParseValidatesDescriptor(t *testing.T) {
	for name, change := range map[string]func(*ciphertext.Descriptor){
		"":                  func(*ciphertext.Descriptor) {},
		"short salt":        func(d *ciphertext.Descriptor) { d.Envelope.Salt = nil },
		"no stream":         func(d *ciphertext.Descriptor) { d.Stream = nil },
		"newline in ETag":   func(d *ciphertext.Descriptor) { d.ETag = "a\nb" },
		"negative size":     func(d *ciphertext.Descriptor) { d.Size = -1 },
		"all parts skipped": func(d *ciphertext.Descriptor) { d.Skipped = 2 },
		"too many pieces":   func(d *ciphertext.Descriptor) { d.Multipart, d.Skipped, d.Parts = false, 0, 3 },
		"unknown checksum":  func(d *ciphertext.Descriptor) { d.Checksum = &metapb.Checksum{Algorithm: 99} },
	} {
		want := testDescriptor()
		change(want)
		text, err := want.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ciphertext.Parse(text); (err == nil) != (name == "") || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v", name, got, err)
		}
	}
}

func TestBatchLimitsRequests(t *testing.T) {
	parts := []*metapb.Part{testPart(1, 5<<30), testPart(2, 1<<29), testPart(3, 1<<29), testPart(4, 1)}
	for skipped, want := range []int{1, 2, 2, 1} {
		if got := testDescriptor().Batch(parts, skipped); len(got) != want || ciphertext.BodySize(got) > ciphertext.MaxBodySize {
			t.Errorf("after %d parts: %d parts in %d bytes, want %d parts", skipped, len(got), ciphertext.BodySize(got), want)
		}
	}
}

func FuzzTransfer(f *testing.F) {
	descriptor, err := testDescriptor().MarshalJSON()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(descriptor, encode(testPart(1, 5), testPart(9, 0)))
	f.Fuzz(func(t *testing.T, descriptor, body []byte) {
		if d := new(ciphertext.Descriptor); d.UnmarshalJSON(descriptor) == nil {
			text, _ := d.Encode()
			if _, err := ciphertext.Parse(text); err != nil {
				t.Errorf("an accepted descriptor does not round-trip: %v", err)
			}
		}
		parts, streams, _ := decode(bytes.NewReader(body))
		for i, p := range parts {
			if int64(len(streams[i])) != seal.SealedLen(int64(p.Size)) {
				t.Errorf("part %d has %d bytes of ciphertext for size %d", p.Number, len(streams[i]), p.Size)
			}
		}
	})
}
