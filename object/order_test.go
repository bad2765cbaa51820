package object

import (
	"bytes"
	"testing"
	"time"

	"holdfast/meta"
	"holdfast/proto/metapb"
)

// TestVersionTimesIncreaseDespiteClockSkew checks that newer versions get later timestamps even if
// the clock goes backward, because a replication target orders versions by time.
func TestVersionTimesIncreaseDespiteClockSkew(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	clock := time.Now()
	s.cfg.Now = func() time.Time { return clock }
	for range 3 {
		_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(nil)})
		must(t, err)
		clock = clock.Add(-time.Second)
	}
	_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k"})
	must(t, err)
	b, err := s.lookupBucket(t.Context(), "b")
	must(t, err)
	a, err := s.meta.Query(t.Context(), meta.GroupForKey(s.meta.Groups(), b.id, "k"), &metapb.Query{Bucket: b.id[:], Op: &metapb.Query_ListVersions{ListVersions: &metapb.ListVersions{Limit: 10}}})
	must(t, err)
	for i := range a.Entries[1:] {
		if newer, older := a.Entries[i].Current.ModifiedMs, a.Entries[i+1].Current.ModifiedMs; newer <= older {
			t.Errorf("the older version has time %d ms, but the newer one has %d ms", older, newer)
		}
	}
	if len(a.Entries) != 4 {
		t.Errorf("%d versions", len(a.Entries))
	}
}
