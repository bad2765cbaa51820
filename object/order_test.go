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
	b, err := s.catalog.lookupBucket(t.Context(), "b")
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

// The metadata group moves a version's time forward if the previous version is not older.
func TestWritesReportStoredTime(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	s.put("source", []byte("text"), nil)
	s.put("k", []byte("text"), nil)
	s.cfg.Now = func() time.Time { return time.Now().Add(-time.Minute) }
	copyFrom := func(key string) PutResult {
		res, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: key}, Bucket: "b", Key: "k", Replace: true})
		must(t, err)
		return res
	}
	for name, res := range map[string]PutResult{"put": s.put("k", nil, nil), "copy": copyFrom("source"), "copy in place": copyFrom("k")} {
		_, stored, err := s.get(GetRequest{Key: "k", VersionID: res.VersionID})
		must(t, err)
		if !res.Modified.Equal(stored.Modified) {
			t.Errorf("%s reported %s, but stored %s", name, res.Modified, stored.Modified)
		}
	}
}
