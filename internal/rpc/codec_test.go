package rpc

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/buffer"
	"holdfast/proto/nodepb"
)

// pooledCopy copies b into a buffer from buffer.Get.
func pooledCopy(b []byte) *[]byte {
	given := buffer.Get(len(b))
	copy(*given, b)
	return given
}

// Bulk and the generated code must read each other's output, in any field order.
func TestBulkIsWireCompatible(t *testing.T) {
	c := codec{}
	for _, size := range []int{0, 1, 5000, maxCopiedBulk, maxCopiedBulk + 1, 300_000} {
		block := bytes.Repeat([]byte{7}, size)
		want := &nodepb.WriteRequest{Drive: []byte("drive"), Open: &nodepb.Spec{K: 4, Length: 1 << 40}, Commit: true}
		given := &Bulk{Message: want, Given: pooledCopy(block)}
		for _, b := range []*Bulk{{Message: want, Data: block}, given} {
			sent, err := c.Marshal(b)
			if err != nil {
				t.Fatal(err)
			}
			var got nodepb.WriteRequest
			if err := proto.Unmarshal(sent.Materialize(), &got); err != nil || !bytes.Equal(got.Block, block) {
				t.Fatalf("%d bytes: %v", size, err)
			}
			if got.Block = nil; !proto.Equal(&got, want) {
				t.Errorf("%v, not %v", &got, want)
			}
		}

		whole := proto.CloneOf(want)
		whole.Block = block
		wire, err := proto.Marshal(whole)
		if err != nil {
			t.Fatal(err)
		}
		head, _ := proto.Marshal(want)
		for name, wire := range map[string][]byte{"last": wire, "first": slices.Concat(wire[len(head):], head)} {
			var got nodepb.WriteRequest
			b := Bulk{Message: &got, Room: func(n int) ([]byte, error) { return make([]byte, n), nil }}
			var parts mem.BufferSlice // split as HTTP/2 would
			for part := range slices.Chunk(wire, 4099) {
				parts = append(parts, mem.SliceBuffer(part))
			}
			if err := c.Unmarshal(parts, &b); err != nil || !bytes.Equal(b.Data, block) || !proto.Equal(&got, want) {
				t.Errorf("%d bytes, %s: %v", size, name, err)
			}
		}
	}
}

// A malformed message must be rejected without allocating a buffer.
func TestMalformedBulkRejected(t *testing.T) {
	long := protowire.AppendVarint(protowire.AppendTag(nil, BulkField, protowire.BytesType), 1<<40)
	for name, wire := range map[string][]byte{
		"a length beyond the message": long,
		"a tag that is cut off":       {0x80},
		"a length that is cut off":    {BulkField<<3 | 2, 0x80},
		"a fixed field cut off":       {1<<3 | 5, 1, 2},
		"a field cut off":             {1<<3 | 2, 9, 1},
		"a group":                     {1<<3 | 3},
	} {
		b := Bulk{Message: &nodepb.ReadRequest{}, Room: func(int) ([]byte, error) { t.Errorf("%s: memory was asked for", name); return nil, nil }}
		if err := (codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer(wire)}, &b); err == nil {
			t.Errorf("%s was taken", name)
		}
	}
	b := Bulk{}
	if err := (codec{}).Unmarshal(mem.BufferSlice{mem.SliceBuffer{BulkField<<3 | 2, 1, 7}}, &b); !errors.Is(err, errMalformed) {
		t.Errorf("bytes that nobody asked for: %v", err)
	}
}
