package object

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// newTestAdoption returns a single-part version whose ID and time are derived from n.
func newTestAdoption(n byte, body []byte) *Adoption {
	sum := md5.Sum(body)
	return &Adoption{
		Bucket: "b", Key: "k", ID: id.Version{n}, Modified: time.Date(2020, 1, int(n), 3, 4, 5, 0, time.UTC), ETag: hex.EncodeToString(sum[:]), VerifyETag: true, Size: int64(len(body)),
		Parts:      []AdoptedPart{newAdoptedPart(1, body)},
		Attributes: Attributes{Metadata: map[string]string{"n": fmt.Sprint(n)}, Tags: "a=b"},
	}
}

func newAdoptedPart(number int, body []byte) AdoptedPart {
	return AdoptedPart{Number: number, Open: func(context.Context) (io.ReadCloser, int64, error) {
		return io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	}}
}

func (s *testStore) enableVersioning() {
	s.t.Helper()
	enabled := metapb.Versioning_ENABLED
	_, err := s.UpdateBucket(s.t.Context(), "b", BucketChange{Versioning: &enabled})
	must(s.t, err)
}

// TestAdoptKeepsHistory checks that a null version, a regular version, a delete marker and a
// multipart object keep their IDs, times and ETags, and that adopting them again has no effect.
func TestAdoptKeepsHistory(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	small, large := s.randomBytes(100), s.randomBytes(5<<20)
	null := newTestAdoption(1, small)
	null.Null = true
	parts := newTestAdoption(4, nil)
	parts.Multipart, parts.Parts, parts.Size = true, []AdoptedPart{newAdoptedPart(1, large), newAdoptedPart(3, small)}, int64(len(large)+len(small))
	one, three := md5.Sum(large), md5.Sum(small)
	sum := md5.Sum(append(one[:], three[:]...))
	parts.ETag = hex.EncodeToString(sum[:]) + "-2"
	history := []*Adoption{null, newTestAdoption(2, large), {Bucket: "b", Key: "k", ID: id.Version{3}, DeleteMarker: true, Modified: newTestAdoption(3, nil).Modified}, parts}
	for range 2 {
		var after id.Version
		for _, a := range history {
			a.After = after
			must(t, s.Adopt(t.Context(), a))
			after = a.ID
		}
	}
	page, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", Limit: 10})
	must(t, err)
	if len(page.Entries) != len(history) {
		t.Fatalf("%d versions: %+v", len(page.Entries), page.Entries)
	}
	for i, v := range page.Entries {
		a := history[len(history)-1-i]
		want := a.ID.String()
		if a.Null {
			want = "null"
		}
		if v.VersionID != want || v.Identity != a.ID || !v.Modified.Equal(a.Modified) || v.ETag != a.ETag || v.DeleteMarker != a.DeleteMarker {
			t.Errorf("version %d is %+v, want %+v", i, v, a)
		}
	}
	got, reading, err := s.get(GetRequest{Key: "k"})
	if err != nil || !bytes.Equal(got, append(bytes.Clone(large), small...)) || reading.Parts != 2 || reading.Metadata["n"] != "4" || reading.Tags != "a=b" {
		t.Errorf("the newest version reads %d bytes: %+v, %v", len(got), reading, err)
	}
	if _, reading, err = s.get(GetRequest{Key: "k", PartNumber: 3}); err != nil || reading.Length != int64(len(small)) {
		t.Errorf("part 3: %+v, %v", reading, err)
	}
}

// TestAdoptRejectsMismatchedData checks that nothing is stored if the data does not match what the
// source reported.
func TestAdoptRejectsMismatchedData(t *testing.T) {
	for name, change := range map[string]func(a *Adoption){
		"ETag":       func(a *Adoption) { a.ETag = hex.EncodeToString(make([]byte, 16)) },
		"checksum":   func(a *Adoption) { a.Checksum = &ChecksumValue{Algorithm: metapb.Checksum_CRC32, Value: "AAAAAA=="} },
		"too short":  func(a *Adoption) { a.Size++ },
		"too long":   func(a *Adoption) { a.Size-- },
		"broken off": func(a *Adoption) { a.Parts[0].Open = withWrongLength(a.Parts[0].Open, 1) },
		"never ends": func(a *Adoption) { a.Parts[0].Open = withWrongLength(a.Parts[0].Open, -1) },
		"multipart":  func(a *Adoption) { a.Multipart, a.ETag = true, a.ETag+"-1" },
		"sealed parts": func(a *Adoption) {
			a.Multipart, a.ETag, a.SSE = true, a.ETag+"-1", seal.SSE{Method: seal.SSEKMS}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			s.enableKMS()
			a := newTestAdoption(1, s.randomBytes(100_000))
			change(a)
			if err := s.Adopt(t.Context(), a); err == nil {
				t.Error("Adopt succeeded, want an error")
			}
			page, err := s.ListVersions(t.Context(), ListVersionsRequest{Bucket: "b", Limit: 10})
			must(t, err)
			uploads, err := s.ListUploads(t.Context(), ListUploadsRequest{Bucket: "b", Limit: 10})
			must(t, err)
			if len(page.Entries)+len(uploads.Entries) != 0 {
				t.Errorf("leftover versions or uploads: %+v, %+v", page, uploads)
			}
			if !a.Multipart { // the shards of an aborted upload are deleted later
				eventually(t, "no shard is left", func() bool { return s.countShards() == 0 })
			}
		})
	}
}

// withWrongLength wraps open so that it reports a length that is off by delta.
func withWrongLength(open func(context.Context) (io.ReadCloser, int64, error), delta int64) func(context.Context) (io.ReadCloser, int64, error) {
	return func(ctx context.Context) (io.ReadCloser, int64, error) {
		body, size, err := open(ctx)
		return body, size + delta, err
	}
}

// TestAdoptKeepsOrder checks that a version is rejected unless it follows the newest one.
func TestAdoptKeepsOrder(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	must(t, s.Adopt(t.Context(), newTestAdoption(1, nil)))
	for _, after := range []id.Version{{}, {7}} {
		a := newTestAdoption(2, []byte("x"))
		a.After = after
		if err := s.Adopt(t.Context(), a); !kind.Is(err, kind.Conflict) && !kind.Is(err, kind.PreconditionFailed) {
			t.Errorf("after %v: %v", after, err)
		}
	}
}

// TestAdoptFutureVersionRespectsLock checks that a version dated in the future cannot replace a
// locked version at either protocol level.
func TestAdoptFutureVersionRespectsLock(t *testing.T) {
	for _, level := range []release.Level{release.Outbox, release.Replication} {
		s := newStore(t)
		s.cfg.Level = func() release.Level { return level }
		put, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: strings.NewReader("x"), Size: 1})
		must(t, err)
		s.enableVersioning()
		_, err = s.UpdateBucket(t.Context(), "b", BucketChange{ObjectLock: true})
		must(t, err)
		locked, err := s.Update(t.Context(), UpdateRequest{Bucket: "b", Key: "k", VersionID: "null", Retention: &Retention{Mode: metapb.Retention_COMPLIANCE, Until: time.Now().Add(10 * time.Minute)}})
		must(t, err)
		marker := &Adoption{Bucket: "b", Key: "k", ID: id.Version{9}, Null: true, After: locked.Identity, DeleteMarker: true, Modified: time.Now().Add(14 * time.Minute)}
		wantKind(t, s.Adopt(t.Context(), marker), kind.AccessDenied)
		if _, got, err := s.get(GetRequest{Key: "k"}); err != nil || got.ETag != put.ETag {
			t.Errorf("level %d: %v", level, err)
		}
	}
}

// TestAdoptEncryptsData checks that an adopted object is encrypted as requested and keeps the ETag
// of its source.
func TestAdoptEncryptsData(t *testing.T) {
	s := newStore(t)
	s.enableKMS()
	a := newTestAdoption(1, []byte("what was in the clear"))
	a.SSE = seal.SSE{Method: seal.SSES3}
	must(t, s.Adopt(t.Context(), a))
	got, reading, err := s.get(GetRequest{Key: "k"})
	if err != nil || string(got) != "what was in the clear" || reading.SSE.Method != seal.SSES3 || reading.ETag != a.ETag {
		t.Errorf("%q, %+v, %v", got, reading, err)
	}
}

// TestVersionIDWithDashes checks that clients can keep using version IDs in MinIO's UUID format.
func TestVersionIDWithDashes(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	a := newTestAdoption(1, []byte("x"))
	a.ID, _ = id.Parse[id.Version]("0123456789abcdef0123456789abcdef")
	must(t, s.Adopt(t.Context(), a))
	for version, ok := range map[string]bool{
		"01234567-89ab-cdef-0123-456789abcdef": true, "01234567-89AB-CDEF-0123-456789ABCDEF": true,
		"0123456789ab-cdef-0123-456789abcdef-": false, "01234567-89ab-cdef-0123-456789abcde-": false,
	} {
		if _, _, err := s.get(GetRequest{Key: "k", VersionID: version}); (err == nil) != ok {
			t.Errorf("%s: %v", version, err)
		}
	}
}
