package object

import (
	"bytes"
	"context"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// lossyMetadata drops the responses to the next few commands, either before or after applying them.
type lossyMetadata struct {
	Metadata
	lose  int
	apply bool
}

func (l *lossyMetadata) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if l.lose == 0 {
		return l.Metadata.Apply(ctx, group, cmd)
	}
	l.lose--
	if l.apply {
		if _, err := l.Metadata.Apply(ctx, group, cmd); err != nil {
			return nil, err
		}
	}
	return nil, &replica.UnknownOutcomeError{Group: group}
}

func TestRepeatedCompletionReturnsSameResult(t *testing.T) {
	s := newStore(t)
	c := newCustomerKey(t, 1)
	for _, sealed := range []bool{false, true} {
		r := CompleteRequest{Bucket: "b", Key: "k", Condition: Condition{IfNoneMatch: "*"}}
		if sealed {
			r.Key, r.Customer = "sealed", c
		}
		r.UploadID = s.mustCreateUpload(r.Key, r.Customer, metapb.Checksum_CRC32C, metapb.Checksum_FULL_OBJECT)
		r.Parts = []CompletePart{s.mustUploadPart(r.Key, r.UploadID, 1, s.randomBytes(MinPartSize), r.Customer), s.mustUploadPart(r.Key, r.UploadID, 3, s.randomBytes(10), r.Customer)}
		first, err := s.CompleteUpload(t.Context(), r)
		must(t, err)
		again, err := s.CompleteUpload(t.Context(), r)
		must(t, err)
		if again.Checksum == nil || *again.Checksum != *first.Checksum {
			t.Errorf("sealed %t: checksum %v, then %v", sealed, first.Checksum, again.Checksum)
		}
		first.Checksum, again.Checksum = nil, nil
		if again.ETag != first.ETag || again.Size != first.Size {
			t.Errorf("sealed %t: %+v, then %+v", sealed, first, again)
		}
		other := r
		other.Parts = r.Parts[:1]
		_, err = s.CompleteUpload(t.Context(), other)
		wantKind(t, err, kind.NoSuchUpload)
		if sealed {
			other = r
			other.Customer = newCustomerKey(t, 2)
			_, err = s.CompleteUpload(t.Context(), other)
			wantKind(t, err, kind.SSECPartMismatch)
		}
		s.put(r.Key, s.randomBytes(10), nil) // replacing the object removes the completed version
		_, err = s.CompleteUpload(t.Context(), r)
		wantKind(t, err, kind.NoSuchUpload)
	}
}

func TestOutcomeIsResolvedAfterLostResponse(t *testing.T) {
	s := newStore(t)
	l := &lossyMetadata{Metadata: s.meta}
	s.cfg.Metadata = l
	for _, l.apply = range []bool{true, false} {
		lost := func() { l.lose = 1 }
		for _, n := range []int{10, 100_000} {
			body := s.randomBytes(n)
			lost()
			_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(n)})
			if !l.apply {
				wantKind(t, err, kind.Unavailable) // the command could still be applied later
				continue
			}
			must(t, err)
			if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || !bytes.Equal(got, body) {
				t.Fatalf("reading the object after a lost response: %v", err)
			}
		}
		lost()
		up := s.mustCreateUpload("m", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
		r := CompleteRequest{Bucket: "b", Key: "m", UploadID: up}
		if l.apply {
			lost()
		}
		r.Parts = append(r.Parts, s.mustUploadPart("m", up, 1, s.randomBytes(10), nil))
		lost()
		_, err := s.CompleteUpload(t.Context(), r)
		must(t, err)
		up = s.mustCreateUpload("m", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
		lost()
		must(t, s.AbortUpload(t.Context(), "b", "m", up))
		_, err = s.ListParts(t.Context(), ListPartsRequest{Bucket: "b", Key: "m", UploadID: up, Limit: 1})
		wantKind(t, err, kind.NoSuchUpload)
	}
}

// TestRejectedWriteDoesNotWaitForHungDrive checks that a rejected write returns even though one
// drive hangs while deleting its shard.
func TestRejectedWriteDoesNotWaitForHungDrive(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	release := s.drives[0].(*nodetest.Drive).Hang(nodetest.Delete)
	body := s.randomBytes(100 << 10)
	answered := make(chan error, 1)
	go func() {
		_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(body), Size: int64(len(body)), Condition: Condition{IfMatch: "0123"}})
		answered <- err
	}()
	select {
	case err := <-answered:
		wantKind(t, err, kind.NoSuchKeyCondition)
	case <-time.After(10 * time.Second):
		t.Error("Put did not return while a drive was hung")
	}
	release()
	eventually(t, "no shard is left", func() bool { return s.countShards() == 0 })
}
