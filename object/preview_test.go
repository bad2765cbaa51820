package object

import (
	"testing"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// firstPreview stores the first Preview in first and rejects any different one.
func firstPreview(first **Preview) PreviewFunc {
	return func(p Preview) error {
		if *first == nil {
			*first = &p
		}
		if !p.Equal(**first) {
			return kind.New(kind.Unavailable, "preview changed from %+v to %+v", **first, p)
		}
		return nil
	}
}

func TestPreviewMatchesResultAfterConflict(t *testing.T) {
	for _, v := range []metapb.Versioning{metapb.Versioning_UNVERSIONED, metapb.Versioning_ENABLED, metapb.Versioning_SUSPENDED} {
		s := newStore(t)
		if v != metapb.Versioning_UNVERSIONED {
			s.setVersioning(v)
		}
		s.put("a", s.randomBytes(20_000), nil)
		up := s.mustCreateUpload("u", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
		parts := []CompletePart{s.mustUploadPart("u", up, 1, []byte("part"), nil)}
		for _, key := range []string{"copy", "a", "u"} {
			conflict := kind.New(kind.Conflict, "injected")
			s.meta.FailCommands(func(*metapb.Command) (err error) {
				err, conflict = conflict, nil
				return err
			})
			var first *Preview
			var res PutResult
			var err error
			if key == "u" {
				res, err = s.CompleteUpload(t.Context(), CompleteRequest{Bucket: "b", Key: key, UploadID: up, Parts: parts, OnPreview: firstPreview(&first)})
			} else {
				res, err = s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "a"}, Bucket: "b", Key: key, OnPreview: firstPreview(&first)})
			}
			must(t, err)
			if want := (Preview{res.VersionID, res.SourceVersionID, res.SSE}); first == nil || !first.Equal(want) {
				t.Errorf("%s, %s: preview = %+v, want %+v", v, key, first, want)
			}
			if v == metapb.Versioning_ENABLED && res.VersionID == "" {
				t.Errorf("%s: no version ID", key)
			}
			_, _, err = s.get(GetRequest{Bucket: "b", Key: key, VersionID: res.VersionID})
			must(t, err)
		}
	}
}

func TestCopyAbortsWhenPreviewIsRejected(t *testing.T) {
	s := newStore(t)
	s.put("a", s.randomBytes(20_000), nil)
	shards := s.countShards()
	s.cfg.Shards = putHookShards{s.cfg.Shards, func() { s.setVersioning(metapb.Versioning_ENABLED) }}
	var first *Preview
	_, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "a"}, Bucket: "b", Key: "k", OnPreview: firstPreview(&first)})
	wantKind(t, err, kind.Unavailable)
	_, _, err = s.get(GetRequest{Bucket: "b", Key: "k"})
	wantKind(t, err, kind.NoSuchKey)
	eventually(t, "the new shards are deleted", func() bool { return s.countShards() <= shards })
}

func TestCopyPartReportsPreviewBeforeWriting(t *testing.T) {
	s := newStore(t)
	s.setVersioning(metapb.Versioning_ENABLED)
	src := s.put("a", s.randomBytes(20_000), nil)
	up := s.mustCreateUpload("u", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	var first, early *Preview
	s.cfg.Shards = putHookShards{s.cfg.Shards, func() { early = first }}
	_, err := s.CopyPart(t.Context(), PartCopyRequest{Source: CopySource{Bucket: "b", Key: "a"}, Bucket: "b", Key: "u", UploadID: up, Number: 1, OnPreview: firstPreview(&first)})
	must(t, err)
	if early == nil || early.SourceVersionID != src.VersionID {
		t.Errorf("preview = %+v, want source version %s", early, src.VersionID)
	}
}

func TestRepeatedCompletionKeepsVersionIDAfterVersioningChanges(t *testing.T) {
	on, off := metapb.Versioning_ENABLED, metapb.Versioning_SUSPENDED
	for before, after := range map[metapb.Versioning]metapb.Versioning{on: off, off: on} {
		s := newStore(t)
		s.setVersioning(before)
		up := s.mustCreateUpload("u", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
		r := CompleteRequest{Bucket: "b", Key: "u", UploadID: up, Parts: []CompletePart{s.mustUploadPart("u", up, 1, []byte("part"), nil)}}
		first, err := s.CompleteUpload(t.Context(), r)
		must(t, err)
		s.setVersioning(after)
		again, err := s.CompleteUpload(t.Context(), r)
		must(t, err)
		if again.VersionID != first.VersionID {
			t.Errorf("%s, then %s: version ID = %q, want %q", before, after, again.VersionID, first.VersionID)
		}
	}
}
