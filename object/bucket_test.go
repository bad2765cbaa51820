package object

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"holdfast/bucket/lifecycle"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/proto/metapb"
)

// TestBucketDeletionInvalidatesOtherNodes checks that other nodes see a deleted or recreated bucket
// immediately, even if they were fetching its record at the time.
func TestBucketDeletionInvalidatesOtherNodes(t *testing.T) {
	s := newStore(t)
	slow := &afterQueryHook{Metadata: s.meta}
	config := s.cfg
	config.Metadata = slow
	other, err := New(config)
	must(t, err)
	s.cfg.BucketChanged = func(_ context.Context, name string) error {
		other.InvalidateBucket(name)
		return nil
	}
	put := func(e *Engine) {
		t.Helper()
		_, err := e.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader([]byte("x")), Size: 1})
		must(t, err)
	}
	renew := func() {
		t.Helper()
		_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k"})
		must(t, err)
		must(t, s.DeleteBucket(t.Context(), "b"))
	}
	put(other)
	renew()
	_, err = other.HeadBucket(t.Context(), "b")
	wantKind(t, err, kind.NoSuchBucket)

	must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"}))
	put(s.Engine)
	slow.after = func() { // the other node has fetched the old record but not cached it yet
		slow.after = nil
		renew()
		must(t, s.CreateBucket(t.Context(), CreateBucketRequest{Name: "b", Owner: "root"}))
		put(s.Engine)
	}
	_, _ = other.HeadBucket(t.Context(), "b")
	if slow.after != nil {
		t.Fatal("the other node did not query the bucket")
	}
	if _, err := other.Head(t.Context(), GetRequest{Bucket: "b", Key: "k"}); err != nil {
		t.Errorf("Head in a recreated bucket: %v", err)
	}
}

// afterQueryHook runs a callback after a query is evaluated and before its result is returned.
type afterQueryHook struct {
	Metadata
	after func()
}

func (h *afterQueryHook) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	a, err := h.Metadata.Query(ctx, group, q)
	if f := h.after; f != nil {
		f()
	}
	return a, err
}

// TestBucketSettingFitsThousandLifecycleRules uses rules as Terraform generates them. It also
// checks that the error for an oversized setting states the limit.
func TestBucketSettingFitsThousandLifecycleRules(t *testing.T) {
	s := newStore(t)
	put := func(document []byte) error {
		_, err := s.UpdateBucket(t.Context(), "b", BucketChange{Documents: map[string][]byte{"lifecycle": document}})
		return err
	}
	var rules strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&rules, `<Rule><ID>tf-s3-lifecycle-2026010100000000000000%04d</ID><Filter><Prefix>tenants/%04d/uploads/</Prefix></Filter><Status>Enabled</Status><Expiration><Days>30</Days></Expiration>`+
			`<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration></Rule>`, i, i)
	}
	c, err := lifecycle.Parse("<LifecycleConfiguration>" + rules.String() + "</LifecycleConfiguration>")
	must(t, err)
	must(t, put([]byte(xmlio.Marshal(c))))
	if err := put(make([]byte, MaxSetting+1)); !kind.Is(err, kind.EntityTooLarge) || !strings.Contains(err.Error(), "393216") {
		t.Errorf("oversized setting: %v", err)
	}
}
