package object

import (
	"slices"
	"testing"

	"holdfast/proto/metapb"
)

// TestListVersionsResumesAfterDeletedVersion paginates as cleanup scripts do, using the ID of a
// version that was just deleted as the marker.
func TestListVersionsResumesAfterDeletedVersion(t *testing.T) {
	s := newStore(t)
	s.setVersioning(metapb.Versioning_ENABLED)
	var ids []string // newest first
	for range 6 {
		ids = slices.Insert(ids, 0, s.put("k", []byte("x"), nil).VersionID)
	}
	s.put("l", []byte("x"), nil)
	behind := func(version string) (got []string, latest string) {
		page, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", KeyAfter: "k", VersionAfter: version, Limit: 10})
		must(t, err)
		for _, v := range page.Entries {
			if v.Key != "k" {
				continue
			}
			if got = append(got, v.VersionID); v.Latest {
				latest = v.VersionID
			}
		}
		if last := page.Entries[len(page.Entries)-1]; last.Key != "l" {
			t.Errorf("the next key is missing: %+v", page)
		}
		return got, latest
	}
	for n := range 5 {
		_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k", VersionID: ids[n]})
		must(t, err)
		if got, latest := behind(ids[n]); !slices.Equal(got, ids[n+1:]) || latest != ids[n+1] {
			t.Errorf("after deleted version %d: got %q, latest %q; want %q", n, got, latest, ids[n+1:])
		}
	}
	if got, _ := behind("0123456789abcdef0123456789abcdef"); !slices.Equal(got, ids[5:]) {
		t.Errorf("after an unknown version: got %q, want all remaining versions", got)
	}
	_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "k", VersionID: ids[5]})
	must(t, err)
	if got, _ := behind(ids[5]); len(got) != 0 {
		t.Errorf("after the last version: got %q, want none", got)
	}
}
