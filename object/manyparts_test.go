package object

import (
	"context"
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftlog"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// sizeCheckingMetadata fails the test if a command or response is too large to be sent between
// nodes.
type sizeCheckingMetadata struct {
	Metadata
	t *testing.T
}

// maxResponseSize is a size in bytes safely below the limit for messages between nodes.
const maxResponseSize = raftlog.MaxCommand + 1<<20

func (m sizeCheckingMetadata) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if n := proto.Size(cmd); n > raftlog.MaxCommand {
		m.t.Errorf("a command of %d bytes: %T", n, cmd.Op)
	}
	return m.Metadata.Apply(ctx, group, cmd)
}

func (m sizeCheckingMetadata) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	a, err := m.Metadata.Query(ctx, group, q)
	if n := proto.Size(a); n > maxResponseSize {
		m.t.Errorf("got a %d-byte response to %T", n, q.Op)
	}
	return a, err
}

// newSyntheticPart returns a part record of the largest realistic size, with the widest scheme,
// encryption and a checksum. It has no actual shards.
func newSyntheticPart(t *testing.T, group uint32, number int) *metapb.Part {
	t.Helper()
	data, err := id.NewData(group, time.Now(), rand.Reader)
	must(t, err)
	p := &metapb.Part{Number: uint32(number), Size: MinPartSize, DataId: data[:], StreamId: data[:], Etag: strings.Repeat("e", 32), ModifiedMs: 1 << 40,
		WrappedKey: make([]byte, 60), Checksum: &metapb.Checksum{Algorithm: metapb.Checksum_SHA256, Type: metapb.Checksum_COMPOSITE, Sealed: make([]byte, 60)},
		Placement: &metapb.Placement{Layout: &metapb.Layout{K: node.MaxShards - 4, M: 4, BlockLen: 1 << 20, Length: MinPartSize}}}
	for i := range node.MaxShards {
		d := id.Drive{1, byte(i)}
		p.Placement.Drives = append(p.Placement.Drives, d[:])
	}
	return p
}

// TestMaxPartsObjectFitsMessageLimits checks that full reads, range reads and metadata updates of
// an object with 10,000 parts stay within the message size limits between nodes.
func TestMaxPartsObjectFitsMessageLimits(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	if testing.Short() {
		t.Skip("uploads 10,000 parts sequentially")
	}
	s := newStore(t)
	s.cfg.Metadata = sizeCheckingMetadata{s.meta, t}
	up := s.mustCreateUpload("k", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	to, err := s.resolveTarget(t.Context(), "b", "k")
	must(t, err)
	raw, err := id.Parse[id.Upload](up)
	must(t, err)
	complete := CompleteRequest{Bucket: "b", Key: "k", UploadID: up}
	for n := 1; n <= MaxParts; n++ {
		p := newSyntheticPart(t, to.group, n)
		cmd := s.newCommand(to)
		cmd.Op = &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: raw[:], Part: p}}
		_, err := s.meta.Apply(t.Context(), to.group, cmd)
		must(t, err)
		complete.Parts = append(complete.Parts, CompletePart{Number: n, ETag: p.Etag})
	}
	_, err = s.CompleteUpload(t.Context(), complete)
	must(t, err)

	const size = int64(MaxParts) * MinPartSize
	for _, r := range []struct{ from, to int64 }{{0, 0}, {0, size}, {3 * MinPartSize, 3*MinPartSize + 1}, {MinPartSize + 1, size - MinPartSize}} {
		m, err := s.queryVersion(t.Context(), to, "", &metapb.GetVersion{PlaceFrom: uint64(r.from), PlaceTo: uint64(r.to)})
		must(t, err)
		for i, p := range m.Parts {
			begin, end := int64(i)*MinPartSize, int64(i+1)*MinPartSize
			want := r.to == 0 || end > r.from && begin < r.to
			if (p.Placement != nil) != want {
				t.Fatalf("bytes %d to %d: part %d has the placement %v", r.from, r.to, p.Number, p.Placement)
			}
		}
	}
	reading, err := s.Get(t.Context(), GetRequest{Bucket: "b", Key: "k"})
	must(t, err)
	reading.Close()
	_, err = s.Head(t.Context(), GetRequest{Bucket: "b", Key: "k", WithParts: true})
	must(t, err)
	_, err = s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "k"}, Bucket: "b", Key: "k", Replace: true, Attributes: Attributes{Metadata: map[string]string{"a": "new"}}})
	must(t, err)
	if reading, err = s.Get(t.Context(), GetRequest{Bucket: "b", Key: "k"}); err != nil || reading.Size != size || reading.Parts != MaxParts || reading.Metadata["a"] != "new" {
		t.Errorf("after new metadata: %+v, %v", reading, err)
	}
}
