package object

import (
	"context"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// delayedMetadata calls before ahead of every command, which stands for a pause of the proposer.
type delayedMetadata struct {
	Metadata
	before func(*metapb.Command)
}

func (m *delayedMetadata) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	m.before(cmd)
	return m.Metadata.Apply(ctx, group, cmd)
}

// newFrontNode returns a second engine for the data of s. It is not notified of bucket changes.
func (s *testStore) newFrontNode() *testStore {
	front, cfg := *s, s.cfg
	var err error
	front.Engine, err = New(cfg)
	must(s.t, err)
	return &front
}

// pauseOnce makes s call during just before it proposes the next command for which match is true.
func (s *testStore) pauseOnce(match func(*metapb.Command) bool, during func()) {
	done := false
	s.cfg.Metadata = &delayedMetadata{s.meta, func(cmd *metapb.Command) {
		if !done && match(cmd) {
			done = true
			during()
		}
	}}
	s.t.Cleanup(func() {
		if !done {
			s.t.Error("the expected command was never proposed")
		}
	})
}

func anyCommand(*metapb.Command) bool { return true }

func (s *testStore) setVersioningState(v metapb.Versioning) {
	s.t.Helper()
	_, err := s.UpdateBucket(s.t.Context(), "b", BucketChange{Versioning: &v})
	must(s.t, err)
}

// copyOntoItself copies a version of "key". An algorithm other than NONE makes it rewrite the data.
func (s *testStore) copyOntoItself(version string, from, to *seal.CustomerKey, algorithm metapb.Checksum_Algorithm) error {
	_, err := s.Copy(s.t.Context(), CopyRequest{Bucket: "b", Key: "key", Customer: to, ChecksumAlgorithm: algorithm,
		Source: CopySource{Bucket: "b", Key: "key", VersionID: version, Customer: from}})
	return err
}

func (s *testStore) wantContent(version string, key *seal.CustomerKey, want string) {
	s.t.Helper()
	if got, _, err := s.get(GetRequest{Key: "key", VersionID: version, Customer: key}); err != nil || string(got) != want {
		s.t.Errorf("version %q: got %q and %v, want %q", version, got, err, want)
	}
}

func forEachVersioningState(t *testing.T, test func(s *testStore)) {
	for _, v := range []metapb.Versioning{metapb.Versioning_UNVERSIONED, metapb.Versioning_ENABLED, metapb.Versioning_SUSPENDED} {
		t.Run(v.String(), func(t *testing.T) {
			s := newStore(t)
			s.setVersioningState(v)
			test(s)
		})
	}
}

func TestCopyOntoItselfCannotUndoRotation(t *testing.T) {
	old, fresh := newCustomerKey(t, 1), newCustomerKey(t, 2)
	rotations := map[string]func(*testStore) error{
		"rotation":         func(s *testStore) error { return s.rewrap(RewrapRequest{Key: "key", OldKey: old, NewKey: fresh}) },
		"rotation by copy": func(s *testStore) error { return s.copyOntoItself("", old, fresh, metapb.Checksum_NONE) },
	}
	for name, rotate := range rotations {
		for data, algorithm := range map[string]metapb.Checksum_Algorithm{"shared": metapb.Checksum_NONE, "rewritten": metapb.Checksum_SHA1} {
			t.Run(name+"/"+data, func(t *testing.T) {
				forEachVersioningState(t, func(s *testStore) {
					s.put("key", []byte("data"), old)
					front := s.newFrontNode()
					front.pauseOnce(anyCommand, func() { must(s.t, rotate(s)) })
					wantKind(s.t, front.copyOntoItself("", old, old, algorithm), kind.SSECWrongKey)
					s.wantContent("", fresh, "data")
				})
			})
		}
	}
}

func TestCopyOfNoncurrentVersionCannotUndoRotation(t *testing.T) {
	s, old, fresh := newStore(t), newCustomerKey(t, 1), newCustomerKey(t, 2)
	s.setVersioningState(metapb.Versioning_ENABLED)
	version := s.put("key", []byte("first"), old).VersionID
	s.put("key", []byte("second"), fresh)
	front := s.newFrontNode()
	front.pauseOnce(anyCommand, func() { must(t, s.rewrap(RewrapRequest{Key: "key", VersionID: version, OldKey: old, NewKey: fresh})) })
	wantKind(t, front.copyOntoItself(version, old, old, metapb.Checksum_NONE), kind.SSECWrongKey)
	must(t, front.copyOntoItself(version, fresh, fresh, metapb.Checksum_NONE))
	s.wantContent("", fresh, "first")
}

func TestRotationAppliesToTheVersionThatReplacedItsTarget(t *testing.T) {
	old, fresh := newCustomerKey(t, 1), newCustomerKey(t, 2)
	for name, replace := range map[string]func(*testStore){
		"overwrite": func(s *testStore) { s.put("key", []byte("data"), old) },
		"copy":      func(s *testStore) { must(s.t, s.copyOntoItself("", old, old, metapb.Checksum_NONE)) },
	} {
		for _, version := range []string{"", nullVersion} {
			t.Run(name+"/"+version, func(t *testing.T) {
				forEachVersioningState(t, func(s *testStore) {
					first := s.put("key", []byte("data"), old).VersionID
					if first != "" && version == nullVersion {
						s.t.Skip("the key has no null version")
					}
					front := s.newFrontNode()
					front.pauseOnce(anyCommand, func() { replace(s) })
					must(s.t, front.rewrap(RewrapRequest{Key: "key", VersionID: version, OldKey: old, NewKey: fresh}))
					s.wantContent("", fresh, "data")
					if first != "" {
						s.wantContent(first, old, "data")
					}
				})
			})
		}
	}
}

func TestRotationOfDeletedObjectFails(t *testing.T) {
	old, fresh := newCustomerKey(t, 1), newCustomerKey(t, 2)
	forEachVersioningState(t, func(s *testStore) {
		s.put("key", []byte("data"), old)
		front := s.newFrontNode()
		front.pauseOnce(anyCommand, func() {
			_, err := s.Delete(t.Context(), DeleteRequest{Bucket: "b", Key: "key"})
			must(s.t, err)
		})
		wantKind(s.t, front.rewrap(RewrapRequest{Key: "key", OldKey: old, NewKey: fresh}), kind.NoSuchKey)
	})
}

func TestRotationAndTaggingPreserveEachOther(t *testing.T) {
	old, fresh, tags := newCustomerKey(t, 1), newCustomerKey(t, 2), "a=b"
	steps := []func(*testStore){
		func(s *testStore) { must(t, s.rewrap(RewrapRequest{Key: "key", OldKey: old, NewKey: fresh})) },
		func(s *testStore) {
			_, err := s.Update(t.Context(), UpdateRequest{Bucket: "b", Key: "key", Tags: &tags})
			must(t, err)
		},
	}
	for paused := range steps {
		s := newStore(t)
		s.put("key", []byte("data"), old)
		front := s.newFrontNode()
		front.pauseOnce(anyCommand, func() { steps[1-paused](s) })
		steps[paused](front)
		s.wantContent("", fresh, "data")
		if info, err := s.Stat(t.Context(), "b", "key", ""); err != nil || info.Tags != tags {
			t.Errorf("got tags %q and %v, want %q", info.Tags, err, tags)
		}
	}
}

func TestRotationConditionsRequireFinishedUpgrade(t *testing.T) {
	for _, level := range []release.Level{release.AtomicRotation - 1, release.AtomicRotation} {
		s, old, fresh := newStore(t), newCustomerKey(t, 1), newCustomerKey(t, 2)
		s.cfg.Level = func() release.Level { return level }
		s.put("key", []byte("data"), old)
		s.cfg.Metadata = &delayedMetadata{s.meta, func(cmd *metapb.Command) {
			conditional := cmd.GetUpdateVersion().GetIfCurrent() || cmd.GetPutVersion().GetIfSource() != nil
			if want := level == release.AtomicRotation; conditional != want || (cmd.Needs == uint32(release.AtomicRotation)) != want {
				t.Errorf("level %d: a %T needs level %d; conditional: %t", level, cmd.Op, cmd.Needs, conditional)
			}
		}}
		must(t, s.rewrap(RewrapRequest{Key: "key", OldKey: old, NewKey: fresh}))
		must(t, s.copyOntoItself("", fresh, old, metapb.Checksum_NONE))
	}
}
