package object

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// multipartSource simulates a cluster that replicates a multipart object.
type multipartSource struct {
	s     *testStore
	parts [][]byte
}

func (s *multipartSource) replica(first, count int) *Replica {
	r := &Replica{First: first, Count: len(s.parts), Adoption: *newTestAdoption(1, nil)}
	r.Multipart, r.VerifyETag, r.ETag, r.Parts = true, false, "e-9", nil
	for i, body := range s.parts {
		if r.Size += int64(len(body)); i+1 >= first && i+1 < first+count {
			r.Parts = append(r.Parts, newAdoptedPart(i+1, body))
		}
	}
	return r
}

// deliver sends the missing parts until the replica is complete, as a source cluster would.
func (s *multipartSource) deliver() {
	s.s.t.Helper()
	missing := 1
	for tries := 0; missing > 0; tries++ {
		var err error
		missing, err = s.s.AcceptReplica(s.s.t.Context(), s.replica(missing, len(s.parts)))
		must(s.s.t, err)
		if tries > 3 {
			s.s.t.Fatalf("part %d is still missing", missing)
		}
	}
}

// assertReplicated checks that the object is readable and that no extra versions or uploads remain.
func (s *multipartSource) assertReplicated() {
	s.s.t.Helper()
	if got, _, err := s.s.get(GetRequest{Key: "k"}); err != nil || !bytes.Equal(got, slices.Concat(s.parts...)) {
		s.s.t.Errorf("the replica has %d bytes, %v", len(got), err)
	}
	if all := s.s.listAllVersions(10, false); len(all) != 1 {
		s.s.t.Errorf("got versions %q, want exactly one", all)
	}
	if up := s.uploads(); len(up) > 0 {
		s.s.t.Errorf("leftover uploads: %+v", up)
	}
}

func (s *multipartSource) uploads() []UploadEntry {
	s.s.t.Helper()
	page, err := s.s.ListUploads(s.s.t.Context(), ListUploadsRequest{Bucket: "b", Limit: 10})
	must(s.s.t, err)
	return page.Entries
}

// TestAbortedUploadCleanupKeepsReplicaParts aborts the upload of a replica while the group has a
// cleanup backlog. The replica arrives again before the aborted parts are released, and must
// survive their release.
func TestAbortedUploadCleanupKeepsReplicaParts(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	a := &multipartSource{s: s}
	for range 130 { // more parts than one command can release
		a.parts = append(a.parts, s.randomBytes(10_000)) // too large to be inlined
	}
	if missing, err := s.AcceptReplica(t.Context(), a.replica(1, 129)); err != nil || missing != 130 {
		t.Fatalf("part %d is missing, %v", missing, err)
	}
	at, err := s.resolveTarget(t.Context(), "b", "k")
	must(t, err)
	apply := func(cmd *metapb.Command) {
		t.Helper()
		cmd.NowMs, cmd.Bucket, cmd.Key = time.Now().UnixMilli(), at.bucket[:], at.key
		_, err := s.meta.Apply(t.Context(), at.group, cmd)
		must(t, err)
	}
	other := bytes.Repeat([]byte{7}, id.Size)
	apply(&metapb.Command{Op: &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: &metapb.Upload{UploadId: other, VersionId: other}}}})
	for n := range 2000 {
		apply(&metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{UploadId: other, Part: &metapb.Part{Number: uint32(n + 1), Size: 1, Inline: []byte("x"), Etag: "e"}}}})
	}
	apply(&metapb.Command{Op: &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{UploadId: other}}})
	for _, u := range a.uploads() {
		must(t, s.AbortUpload(t.Context(), "b", "k", u.UploadID))
	}
	a.deliver()
	for range 20 {
		apply(&metapb.Command{Op: &metapb.Command_AckGarbage{AckGarbage: &metapb.AckGarbage{}}})
	}
	a.assertReplicated()
}

// TestLegacyReplicaUploadIsRestarted checks that an upload left by release 0.2.0, whose ID equals
// its version ID, is replaced by a new one.
func TestLegacyReplicaUploadIsRestarted(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	a := &multipartSource{s: s, parts: [][]byte{s.randomBytes(100), s.randomBytes(50)}}
	at, err := s.resolveTarget(t.Context(), "b", "k")
	must(t, err)
	r := a.replica(1, 1)
	old := &metapb.Upload{UploadId: r.ID[:], VersionId: r.ID[:], InitiatedMs: s.cfg.Now().UnixMilli(), Initiator: ReplicationInitiator}
	if r.Checksum != nil {
		old.ChecksumAlgorithm, old.ChecksumType = r.Checksum.Algorithm, r.Checksum.Type
	}
	cmd := s.newCommand(at)
	cmd.Op = &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{Upload: old}}
	_, err = s.commit(t.Context(), at, cmd)
	must(t, err)
	a.deliver()
	a.assertReplicated()
}

// uploadQueryHook runs a callback before the first query about uploads.
type uploadQueryHook struct {
	Metadata
	first func()
}

func (h *uploadQueryHook) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if first := h.first; first != nil && (q.GetListUploads() != nil || q.GetGetUpload() != nil) {
		h.first = nil
		first()
	}
	return h.Metadata.Query(ctx, group, q)
}

// TestRetriedReplicaCreatesOneVersion covers an early retry that finds no version just before the
// original request completes it.
func TestRetriedReplicaCreatesOneVersion(t *testing.T) {
	s := newStore(t)
	s.enableVersioning()
	a := &multipartSource{s: s, parts: [][]byte{s.randomBytes(100)}}
	s.cfg.Metadata = &uploadQueryHook{s.cfg.Metadata, a.deliver}
	a.deliver()
	a.assertReplicated()
}
