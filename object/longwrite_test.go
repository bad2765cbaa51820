package object

import (
	"bytes"
	"context"
	"io"
	"slices"
	"testing"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// putHookShards runs a callback just before shards are written.
type putHookShards struct {
	Shards
	do func()
}

func (s putHookShards) Put(ctx context.Context, spec fanout.PutSpec, src io.Reader) ([]id.Drive, error) {
	s.do()
	return s.Shards.Put(ctx, spec, src)
}

// TestWriteUsesVersioningStateAtCommit checks that the previous version is kept if versioning is
// enabled during the upload.
func TestWriteUsesVersioningStateAtCommit(t *testing.T) {
	for _, before := range []metapb.Versioning{metapb.Versioning_UNVERSIONED, metapb.Versioning_SUSPENDED} {
		for name, write := range map[string]func(s *testStore) (PutResult, error){
			"put": func(s *testStore) (PutResult, error) {
				return s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(s.randomBytes(20_000)), Size: 20_000})
			},
			"copy": func(s *testStore) (PutResult, error) {
				return s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "a"}, Bucket: "b", Key: "k"})
			},
		} {
			s := newStore(t)
			if before != metapb.Versioning_UNVERSIONED {
				s.setVersioning(before)
			}
			s.put("a", s.randomBytes(20_000), nil)
			s.put("k", []byte("old"), nil)
			s.cfg.Shards = putHookShards{s.cfg.Shards, func() { s.setVersioning(metapb.Versioning_ENABLED) }}
			res, err := write(s)
			must(t, err)
			want := []string{"a:null:latest", "k:" + res.VersionID + ":latest", "k:null"}
			if got := s.listAllVersions(10, false); !slices.Equal(got, want) {
				t.Errorf("%s, initially %s: got %q, want %q", name, before, got, want)
			}
		}
	}
}

// TestFullMetadataErrorDeletesShards checks that shards are deleted after kind.Full. The command
// was never proposed, so no record can reference them.
func TestFullMetadataErrorDeletesShards(t *testing.T) {
	s := newStore(t)
	up := s.mustCreateUpload("u", nil, metapb.Checksum_NONE, metapb.Checksum_UNSET)
	s.meta.FailCommands(func(*metapb.Command) error { return kind.New(kind.Full, "no room") })
	_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(s.randomBytes(20_000)), Size: 20_000})
	wantKind(t, err, kind.Full)
	_, err = s.PutPart(t.Context(), PartRequest{Bucket: "b", Key: "u", UploadID: up, Number: 1, Body: bytes.NewReader(s.randomBytes(20_000)), Size: 20_000})
	wantKind(t, err, kind.Full)
	eventually(t, "their shards are gone", func() bool { return s.countShards() == 0 })
}

// TestWriteUsesReplicationRulesAtCommit checks that replication rules set during an upload apply to
// that upload. Existing objects are scanned only once, so it would otherwise never be replicated.
func TestWriteUsesReplicationRulesAtCommit(t *testing.T) {
	rules := func(b *BucketInfo) *metapb.Outgoing {
		if len(b.Documents[DocumentReplication]) == 0 {
			return nil
		}
		return AddSubscriber(nil, &metapb.Subscriber{Target: "site", Name: ReplicaEvent + "Put"})
	}
	for name, write := range map[string]func(s *testStore) error{
		"put": func(s *testStore) error {
			_, err := s.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(s.randomBytes(20_000)), Size: 20_000, Events: rules})
			return err
		},
		"form": func(s *testStore) error {
			_, err := s.PutWithTail(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(s.randomBytes(20_000)), Size: 20_000, Events: rules}, func() ([]byte, error) { return []byte("x"), nil })
			return err
		},
		"copy": func(s *testStore) error {
			_, err := s.Copy(t.Context(), CopyRequest{Source: CopySource{Bucket: "b", Key: "a"}, Bucket: "b", Key: "k", Events: rules})
			return err
		},
		"replica": func(s *testStore) error {
			body := s.randomBytes(20_000)
			open := func(context.Context) (io.ReadCloser, int64, error) {
				return io.NopCloser(bytes.NewReader(body)), 20_000, nil
			}
			_, err := s.AcceptReplica(t.Context(), &Replica{Adoption: Adoption{Bucket: "b", Key: "k", ID: id.Version{7}, Modified: s.cfg.Now(), ETag: "e", Size: 20_000, Parts: []AdoptedPart{{Number: 1, Open: open}}, Events: rules}})
			return err
		},
	} {
		s := newStore(t)
		s.setVersioning(metapb.Versioning_ENABLED)
		s.put("a", s.randomBytes(20_000), nil)
		s.cfg.Shards = putHookShards{s.cfg.Shards, func() {
			_, err := s.UpdateBucket(t.Context(), "b", BucketChange{Documents: map[string][]byte{DocumentReplication: []byte("x")}})
			must(t, err)
		}}
		must(t, write(s))
		status, err := s.EventsStatus(t.Context())
		must(t, err)
		if len(status.Outboxes) != 1 || status.Outboxes[0].Target != "site" {
			t.Errorf("%s: the outboxes are %v", name, status.Outboxes)
		}
	}
}
