package object

import (
	"bytes"
	"context"
	"testing"

	"holdfast/internal/kind"
)

// TestPinnedRequestCannotAccessRecreatedBucket checks that a request authorized for one bucket
// cannot affect a new bucket with the same name.
func TestPinnedRequestCannotAccessRecreatedBucket(t *testing.T) {
	s := newStore(t)
	old := WithPinnedBuckets(t.Context())
	_, err := s.HeadBucket(old, "b")
	must(t, err)
	must(t, s.DeleteBucket(t.Context(), "b"))
	must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "other"}))
	s.put("k", []byte("theirs"), nil)
	for name, do := range map[string]func(ctx context.Context) error{
		"setting": func(ctx context.Context) error {
			_, err := s.UpdateBucket(ctx, "b", BucketChange{Documents: map[string][]byte{"policy": []byte("x")}})
			return err
		},
		"put": func(ctx context.Context) error {
			_, err := s.Put(ctx, PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader([]byte("x")), Size: 1})
			return err
		},
		"delete": func(ctx context.Context) error {
			_, err := s.Delete(ctx, DeleteRequest{Bucket: "b", Key: "k"})
			return err
		},
		"delete the bucket": func(ctx context.Context) error { return s.DeleteBucket(ctx, "b") },
	} {
		if err := do(old); !kind.Is(err, kind.NoSuchBucket) {
			t.Errorf("%s: %v", name, err)
		}
	}
	now := WithPinnedBuckets(t.Context())
	if b, err := s.HeadBucket(now, "b"); err != nil || b.Owner != "other" || len(b.Documents) > 0 {
		t.Errorf("the new bucket is %+v: %v", b, err)
	}
	if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || string(got) != "theirs" {
		t.Errorf("its object is %q: %v", got, err)
	}
}
