package object

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"holdfast/bucket/replication"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// mustAcceptReplica stores a replica that includes all of its data.
func (s *testStore) mustAcceptReplica(r *Replica) {
	s.t.Helper()
	if missing, err := s.AcceptReplica(s.t.Context(), r); err != nil || missing != 0 {
		s.t.Fatalf("version %s: part %d is missing, %v", r.ID, missing, err)
	}
}

// newMarkerReplica returns a replicated delete marker whose ID and time are derived from n.
func newMarkerReplica(n byte) *Replica {
	return &Replica{Adoption: Adoption{Bucket: "b", Key: "k", ID: id.Version{n}, DeleteMarker: true, Modified: newTestAdoption(n, nil).Modified}}
}

// TestReplicaDoesNotResurrectDeletedObject covers a delete marker that arrives before the null
// version it hides, and a client that deletes the object while its data is arriving.
func TestReplicaDoesNotResurrectDeletedObject(t *testing.T) {
	for name, hide := range map[string]func(s *testStore, null *Replica){
		"marker of the other cluster": func(s *testStore, _ *Replica) { s.mustAcceptReplica(newMarkerReplica(2)) },
		"client": func(s *testStore, null *Replica) {
			open := null.Parts[0].Open
			null.Parts[0].Open = func(ctx context.Context) (io.ReadCloser, int64, error) {
				if _, err := s.Delete(ctx, DeleteRequest{Bucket: "b", Key: "k"}); err != nil {
					return nil, 0, err
				}
				return open(ctx)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			s.enableVersioning()
			body := s.randomBytes(20_000)
			null := &Replica{Adoption: *newTestAdoption(1, body)}
			null.Null = true
			hide(s, null)
			s.mustAcceptReplica(null)
			if _, _, err := s.get(GetRequest{Key: "k"}); !kind.Is(err, kind.NoSuchKey) {
				t.Errorf("the deleted object: %v", err)
			}
			if got, _, err := s.get(GetRequest{Key: "k", VersionID: null.ID.String()}); err != nil || !bytes.Equal(got, body) {
				t.Errorf("the version below the marker: %d bytes, %v", len(got), err)
			}
		})
	}
}

// TestNullReplicaIsStoredBelowNewerVersion covers an existing object that a client overwrites before
// the scan of its bucket reaches it.
func TestNullReplicaIsStoredBelowNewerVersion(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	s.mustAcceptReplica(&Replica{Adoption: *newTestAdoption(2, []byte("newer"))})
	for range 2 { // the second request is a retry
		null := &Replica{Adoption: *newTestAdoption(1, []byte("original"))}
		null.Null = true
		s.mustAcceptReplica(null)
	}
	for version, want := range map[string]string{"": "newer", id.Version{1}.String(): "original"} {
		if got, _, err := s.get(GetRequest{Key: "k", VersionID: version}); err != nil || string(got) != want {
			t.Errorf("version %q has %q, %v; want %q", version, got, err, want)
		}
	}
}

// TestNullMarkerHidesOnlyOlderVersions checks a delete marker that was created while versioning was
// suspended and arrives after newer versions.
func TestNullMarkerHidesOnlyOlderVersions(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	marker := newMarkerReplica(1)
	marker.Null = true
	s.mustAcceptReplica(&Replica{Adoption: *newTestAdoption(3, []byte("newest"))})
	s.mustAcceptReplica(marker)
	s.mustAcceptReplica(&Replica{Adoption: *newTestAdoption(2, []byte("older"))})
	if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || string(got) != "newest" {
		t.Errorf("the key has %q, %v", got, err)
	}
}

// TestNullMarkerKeepsLocalNullVersion checks that a replicated null marker hides the local null
// version without deleting it.
func TestNullMarkerKeepsLocalNullVersion(t *testing.T) {
	s := newStore(t)
	s.put("k", []byte("own"), nil)
	s.enableVersioning()
	marker := newMarkerReplica(1)
	marker.Null, marker.Modified = true, time.Now().Add(time.Minute)
	s.mustAcceptReplica(marker)
	if _, _, err := s.get(GetRequest{Key: "k"}); !kind.Is(err, kind.NoSuchKey) {
		t.Errorf("the deleted object: %v", err)
	}
	if got, _, err := s.get(GetRequest{Key: "k", VersionID: "null"}); err != nil || string(got) != "own" {
		t.Errorf("the null version has %q, %v", got, err)
	}
}

// TestReplicatedMarkerHasReplicaStatus checks that replicated delete markers have the status
// REPLICA. Otherwise a bucket scan would send them back, where they would hide a restored object.
func TestReplicatedMarkerHasReplicaStatus(t *testing.T) {
	s := newStore(t)
	s.setVersioning(metapb.Versioning_ENABLED)
	s.mustAcceptReplica(newMarkerReplica(3))
	marker, err := s.Stat(t.Context(), "b", "k", id.Version{3}.String())
	if !marker.DeleteMarker || marker.Replication != replication.Replica {
		t.Errorf("%+v, %v", marker, err)
	}
}
