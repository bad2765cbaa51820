package object

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

func TestFutureVersionIsRejectedUntilWithinSkew(t *testing.T) {
	replica := func(s *testStore, r *Replica) error {
		_, err := s.AcceptReplica(s.t.Context(), r)
		return err
	}
	dated := func(at time.Time) *Adoption {
		a := newTestAdoption(1, []byte("x"))
		a.Modified = at
		return a
	}
	for name, deliver := range map[string]func(s *testStore, at time.Time) error{
		"replica": func(s *testStore, at time.Time) error { return replica(s, &Replica{Adoption: *dated(at)}) },
		"multipart replica": func(s *testStore, at time.Time) error {
			r := &Replica{Adoption: *dated(at), First: 1, Count: 1}
			r.Multipart, r.VerifyETag = true, false
			return replica(s, r)
		},
		"replicated delete marker": func(s *testStore, at time.Time) error {
			r := newMarkerReplica(1)
			r.Modified = at
			return replica(s, r)
		},
		"replica with a change": func(s *testStore, at time.Time) error {
			return replica(s, &Replica{Adoption: *dated(time.Now()), Changed: at})
		},
		"import": func(s *testStore, at time.Time) error { return s.Adopt(s.t.Context(), dated(at)) },
		"import without data": func(s *testStore, at time.Time) error {
			a := dated(at)
			a.Parts, a.Origin = nil, &metapb.Origin{Source: "old"}
			return s.Adopt(s.t.Context(), a)
		},
		"imported delete marker": func(s *testStore, at time.Time) error {
			return s.Adopt(s.t.Context(), &Adoption{Bucket: "b", Key: "k", ID: id.Version{1}, DeleteMarker: true, Modified: at})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeClock(t, func(t *testing.T) {
				s := newStore(t)
				s.enableVersioning()
				at := time.Now().Add(16 * time.Minute)
				wantKind(t, deliver(s, at), kind.InvalidBucketState)
				_, err := s.Stat(t.Context(), "b", "k", id.Version{1}.String())
				wantKind(t, err, kind.NoSuchVersion)
				time.Sleep(time.Minute)
				must(t, deliver(s, at))
			})
		})
	}
}

func TestFutureChangeIsRejectedUntilWithinSkew(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.enableVersioning()
		r := &Replica{Adoption: *newTestAdoption(1, []byte("x"))}
		r.Modified = time.Now()
		s.mustAcceptReplica(r)
		wantTags := func(want string) {
			t.Helper()
			if i, err := s.Stat(t.Context(), "b", "k", ""); err != nil || i.Tags != want {
				t.Errorf("got tags %q, %v; want %q", i.Tags, err, want)
			}
		}
		before := r.Tags
		r.Tags, r.Changed = "new=1", time.Now().Add(time.Hour)
		_, err := s.AcceptReplica(t.Context(), r)
		wantKind(t, err, kind.InvalidBucketState)
		wantTags(before)
		time.Sleep(time.Hour)
		s.mustAcceptReplica(r)
		wantTags("new=1")
	})
}

// Release 0.3.0 stored replicas with any date up to the end of the year 9999.
func TestStoredFutureVersionKeepsDatesParsable(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	at, err := s.resolveTarget(t.Context(), "b", "k")
	must(t, err)
	marker := newMarkerReplica(1)
	marker.Modified = time.UnixMilli(maxTimestampMs)
	must(t, s.adoptDeleteMarker(t.Context(), at, &marker.Adoption, nil))

	put, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: strings.NewReader("x"), Size: 1})
	must(t, err)
	i, err := s.Stat(t.Context(), "b", "k", "")
	must(t, err)
	page, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", Limit: 10})
	must(t, err)
	if len(page.Entries) != 2 || page.Entries[0].DeleteMarker {
		t.Fatalf("got %+v, want the upload above the marker", page.Entries)
	}
	for _, date := range []time.Time{put.Modified, i.Modified, page.Entries[0].Modified, page.Entries[1].Modified} {
		if local := date.In(time.FixedZone("", 14*3600)); local.Year() > 9999 {
			t.Errorf("the date %v has a five-digit year", local)
		}
	}
}
