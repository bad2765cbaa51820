package object

import (
	"testing"

	"holdfast/internal/kind"
)

// TestRejectedReadReturnsInfo checks that the headers of a 304 or 416 response need no second
// lookup.
func TestRejectedReadReturnsInfo(t *testing.T) {
	s := newStore(t)
	etag := s.put("k", s.randomBytes(10), nil).ETag
	for _, r := range []struct {
		GetRequest
		kind kind.Kind
	}{
		{GetRequest{Condition: ReadCondition{IfNoneMatch: []string{etag}}}, kind.NotModified},
		{GetRequest{Condition: ReadCondition{IfMatch: []string{"x"}}}, kind.PreconditionFailed},
		{GetRequest{Range: &Range{First: 10, Last: 20}}, kind.InvalidRange},
	} {
		r.Bucket, r.Key = "b", "k"
		for _, open := range []func() (*Reader, error){
			func() (*Reader, error) { return s.Get(t.Context(), r.GetRequest) }, func() (*Reader, error) { return s.Head(t.Context(), r.GetRequest) },
		} {
			rd, err := open()
			wantKind(t, err, r.kind)
			if rd == nil || rd.ETag != etag || rd.Size != 10 {
				t.Errorf("kind %d: %+v", r.kind, rd)
			}
		}
	}
}

func TestAcceptedConditionsAndRangesDoNotAllocate(t *testing.T) {
	info, firstBytes := Info{ETag: "tag", Size: 100}, Range{Last: 9}
	allocs := testing.AllocsPerRun(1000, func() {
		if err := (ReadCondition{}).check(info); err != nil {
			t.Fatal(err)
		}
		if _, _, err := firstBytes.resolve(info.Size); err != nil {
			t.Fatal(err)
		}
	})
	if allocs != 0 {
		t.Errorf("got %v allocations, want 0", allocs)
	}
}
