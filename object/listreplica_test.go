package object

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// TestListVersionsWithReplicaInsertedBetweenPages checks that no version is skipped when an older
// replica shifts the positions of newer versions.
func TestListVersionsWithReplicaInsertedBetweenPages(t *testing.T) {
	s := newStore(t)
	var ids []string // newest first
	for _, now := range []metapb.Versioning{metapb.Versioning_ENABLED, metapb.Versioning_ENABLED, metapb.Versioning_SUSPENDED, metapb.Versioning_ENABLED} {
		s.setVersioning(now)
		time.Sleep(2 * time.Millisecond) // versions are ordered by time
		version := s.put("k", []byte("x"), nil).VersionID
		if now == metapb.Versioning_SUSPENDED {
			version = nullVersion
		}
		ids = slices.Insert(ids, 0, version)
	}
	first, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", Limit: 2})
	must(t, err)
	oldest, err := s.Stat(t.Context(), "b", "k", ids[3])
	must(t, err)
	r := &Replica{Adoption: *newTestAdoption(1, []byte("x"))}
	// sorts just after the oldest version
	r.ID, r.Modified = id.Version(bytes.Repeat([]byte{0xff}, id.Size)), oldest.ExactModified
	s.mustAcceptReplica(r)
	rest, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", KeyAfter: "k", VersionAfter: first.NextVersion, Limit: 10})
	must(t, err)
	var got []string
	for _, v := range append(first.Entries, rest.Entries...) {
		got = append(got, v.VersionID)
	}
	if want := slices.Insert(ids, 3, r.ID.String()); !slices.Equal(got, want) {
		t.Errorf("the pages have\n%q, want\n%q", got, want)
	}
}
