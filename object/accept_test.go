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
func (s *store) accept(r *Replica) {
	s.t.Helper()
	if missing, err := s.Accept(s.t.Context(), r); err != nil || missing != 0 {
		s.t.Fatalf("version %s: part %d is missing, %v", r.ID, missing, err)
	}
}

// newMarkerReplica returns a replicated delete marker whose ID and time are derived from n.
func markerOf(n byte) *Replica {
	return &Replica{Adoption: Adoption{Bucket: "b", Key: "k", ID: id.Version{n}, DeleteMarker: true, Modified: adoption(n, nil).Modified}}
}

// TestReplicaDoesNotResurrectDeletedObject covers a delete marker that arrives before the null
// version it hides, and a client that deletes the object while its data is arriving.
func TestReplicasBringNoDeletedObjectBack(t *testing.T) {
	for name, hide := range map[string]func(s *store, null *Replica){
		"marker of the other cluster": func(s *store, _ *Replica) { s.accept(markerOf(2)) },
		"client": func(s *store, null *Replica) {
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
			s.versioned()
			body := s.bytes(20_000)
			null := &Replica{Adoption: *adoption(1, body)}
			null.Null = true
			hide(s, null)
			s.accept(null)
			if _, _, err := s.get(GetRequest{Key: "k"}); !kind.Is(err, kind.NoSuchKey) {
				t.Errorf("the deleted object: %v", err)
			}
			if got, _, err := s.get(GetRequest{Key: "k", VersionID: null.ID.String()}); err != nil || !bytes.Equal(got, body) {
				t.Errorf("the version below the marker: %d bytes, %v", len(got), err)
			}
		})
	}
}

// TestNullMarkerHidesOnlyOlderVersions checks a delete marker that was created while versioning was
// suspended and arrives after newer versions.
func TestNullMarkersHideOnlyWhatIsOlder(t *testing.T) {
	s := newStore(t)
	s.versioned()
	marker := markerOf(1)
	marker.Null = true
	s.accept(&Replica{Adoption: *adoption(3, []byte("newest"))})
	s.accept(marker)
	s.accept(&Replica{Adoption: *adoption(2, []byte("older"))})
	if got, _, err := s.get(GetRequest{Key: "k"}); err != nil || string(got) != "newest" {
		t.Errorf("the key has %q, %v", got, err)
	}
}

// TestNullMarkerKeepsLocalNullVersion checks that a replicated null marker hides the local null
// version without deleting it.
func TestNullMarkersReplaceNothing(t *testing.T) {
	s := newStore(t)
	s.put("k", []byte("own"), nil)
	s.versioned()
	marker := markerOf(1)
	marker.Null, marker.Modified = true, time.Now().Add(time.Minute)
	s.accept(marker)
	if _, _, err := s.get(GetRequest{Key: "k"}); !kind.Is(err, kind.NoSuchKey) {
		t.Errorf("the deleted object: %v", err)
	}
	if got, _, err := s.get(GetRequest{Key: "k", VersionID: "null"}); err != nil || string(got) != "own" {
		t.Errorf("the null version has %q, %v", got, err)
	}
}

// TestReplicatedMarkerHasReplicaStatus checks that replicated delete markers have the status
// REPLICA. Otherwise a bucket scan would send them back, where they would hide a restored object.
func TestMarkersOfAnotherClusterAreReplicas(t *testing.T) {
	s := newStore(t)
	s.versioning(metapb.Versioning_ENABLED)
	s.accept(markerOf(3))
	marker, err := s.Stat(t.Context(), "b", "k", id.Version{3}.String())
	if !marker.DeleteMarker || marker.Replication != replication.Replica {
		t.Errorf("%+v, %v", marker, err)
	}
}
