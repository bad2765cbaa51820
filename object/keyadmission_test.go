package object

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/secret"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// newKeyedStore returns a versioned store that has registered key 1 as "one", and accepts ciphertext.
func newKeyedStore(t *testing.T) *testStore {
	s := newStore(t)
	root, err := secret.Generate(rand.Reader)
	must(t, err)
	s.cfg.BindingKey, err = seal.NewBindingKey(root)
	must(t, err)
	s.enableVersioning()
	s.changeKeys(CustomerKeyChange{Name: "one", Register: newCustomerKey(t, 1)})
	return s
}

func (s *testStore) fenceKeys() {
	s.t.Helper()
	b, err := s.catalog.lookupBucket(s.t.Context(), "b")
	must(s.t, err)
	must(s.t, s.fenceKeyWrites(s.t.Context(), b))
}

// countEnvelopes returns the number of versions and uploads that key opens.
func (s *testStore) countEnvelopes(key *seal.CustomerKey) (n int) {
	s.t.Helper()
	for _, uploads := range []bool{true, false} {
		page, err := s.ListKeyUsage(s.t.Context(), KeyUsageRequest{Bucket: "b", Limit: 100, Uploads: uploads, Key: key})
		must(s.t, err)
		for _, use := range page.Uses {
			if use.OpensWithKey {
				n++
			}
		}
	}
	return n
}

// exportAdoption returns the current version of "k" with all its ciphertext.
func (s *testStore) exportAdoption() *Adoption {
	s.t.Helper()
	v, err := s.OpenSealed(s.t.Context(), "b", "k", "")
	must(s.t, err)
	frames, err := s.exportCiphertext()
	must(s.t, err)
	d := v.Descriptor
	return &Adoption{Bucket: "b", Key: "k", ID: d.Version, ETag: d.ETag, Size: d.Size, Multipart: d.Multipart, Modified: v.Modified,
		Sealed: &SealedData{Descriptor: d, Body: bytes.NewReader(frames)}}
}

// envelopeWrite is one of the ways in which an envelope enters a bucket. See admitCommand.
type envelopeWrite struct {
	// prepare returns the write, which stores an envelope of key 1 through s.
	prepare func(s *testStore) func() error
	at      func(*metapb.Command) bool // selects the command that stores the envelope
	denial  kind.Kind
}

func storesEnvelope(cmd *metapb.Command) bool  { return cmd.NewEnvelope() != nil }
func completesUpload(cmd *metapb.Command) bool { return cmd.GetCompleteUpload() != nil }

func envelopeWrites() map[string]envelopeWrite {
	writes := map[string]envelopeWrite{}
	for name, at := range map[string]func(*metapb.Command) bool{
		"put": storesEnvelope, "post": storesEnvelope, "copy": storesEnvelope, "copy onto itself": storesEnvelope, "rotate": storesEnvelope,
		"create upload": storesEnvelope, "complete": completesUpload, "complete with key": completesUpload,
	} {
		writes[name] = envelopeWrite{func(s *testStore) func() error { return s.prepareKeyedWrites(newCustomerKey(s.t, 1))[name] }, at, kind.AccessDenied}
	}
	onlyError := func(_ int, err error) error { return err }
	replicate := func(s *testStore, a *Adoption) error {
		return onlyError(s.AcceptReplica(s.t.Context(), &Replica{Adoption: *a}))
	}
	for name, receive := range map[string]func(*testStore, *Adoption) error{
		"replica": replicate,
		"rescue":  func(s *testStore, a *Adoption) error { return onlyError(s.RestoreSealed(s.t.Context(), a)) },
		"import":  func(s *testStore, a *Adoption) error { return s.Adopt(s.t.Context(), a) },
	} {
		prepare := func(multipart bool) func(*testStore) func() error {
			return func(s *testStore) func() error {
				source, key := newKeyedStore(s.t), newCustomerKey(s.t, 1)
				if multipart {
					_, err := source.CompleteUpload(s.t.Context(), source.startKeyedUpload("k", key))
					must(s.t, err)
				} else {
					source.put("k", []byte("x"), key)
				}
				return func() error { return receive(s, source.exportAdoption()) }
			}
		}
		writes[name] = envelopeWrite{prepare(false), storesEnvelope, kind.InvalidRequest}
		writes[name+", first part"] = envelopeWrite{prepare(true), storesEnvelope, kind.InvalidRequest}
		writes[name+", last part"] = envelopeWrite{prepare(true), completesUpload, kind.InvalidRequest}
	}
	for name, follow := range map[string]func(*testStore, *Adoption) error{
		"rotation of a replica": replicate,
		"rotation of an import": func(s *testStore, a *Adoption) error { return s.FollowRotation(s.t.Context(), a) },
	} {
		writes[name] = envelopeWrite{func(s *testStore) func() error {
			source, other := newKeyedStore(s.t), newCustomerKey(s.t, 2)
			source.put("k", []byte("x"), other)
			must(s.t, replicate(s, source.exportAdoption()))
			must(s.t, source.rewrap(RewrapRequest{Key: "k", OldKey: other, NewKey: newCustomerKey(s.t, 1)}))
			return func() error { return follow(s, source.exportAdoption()) }
		}, storesEnvelope, kind.InvalidRequest}
	}
	return writes
}

// The node is paused after its last check, so only the group can reject the write.
func TestPausedWriteCannotCommitRetiredKeyAfterFence(t *testing.T) {
	for name, w := range envelopeWrites() {
		t.Run(name, func(t *testing.T) {
			s, key := newKeyedStore(t), newCustomerKey(t, 1)
			front := s.newFrontNode()
			write, scanned := w.prepare(front), 0
			front.pauseOnce(w.at, func() {
				s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
				s.fenceKeys()
				scanned = s.countEnvelopes(key)
			})
			err := write()
			if wantKind(t, err, w.denial); !strings.Contains(err.Error(), `"one" is retired`) {
				t.Errorf("the error does not name the key: %v", err)
			}
			if n := s.countEnvelopes(key); n > scanned {
				t.Errorf("the scan found %d envelopes, but %d need the key", scanned, n)
			}
		})
	}
}

func TestFencedWriteOfActiveKeyIsRetried(t *testing.T) {
	for name, w := range envelopeWrites() {
		t.Run(name, func(t *testing.T) {
			s := newKeyedStore(t)
			front := s.newFrontNode()
			write := w.prepare(front)
			front.pauseOnce(w.at, func() {
				s.changeKeys(CustomerKeyChange{Name: "two", Register: newCustomerKey(t, 2)})
				s.fenceKeys()
			})
			must(t, write())
		})
	}
}

func TestFenceCoversWriteThatStartedWithoutRegistry(t *testing.T) {
	for _, retire := range []bool{false, true} {
		withFakeClock(t, func(t *testing.T) {
			s, key := newStore(t), newCustomerKey(t, 1)
			front := s.newFrontNode()
			front.cfg.Level = func() release.Level { return release.KeyFences - 1 }
			front.pauseOnce(storesEnvelope, func() {
				s.changeKeys(CustomerKeyChange{Name: "one", Register: key})
				if retire {
					s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
				}
				s.fenceKeys()
			})
			_, err := front.Put(t.Context(), PutRequest{Bucket: "b", Key: "k", Body: bytes.NewReader(make([]byte, 20_000)), Size: 20_000, Customer: key})
			if retire {
				if wantKind(t, err, kind.AccessDenied); s.countShards() > 0 {
					t.Error("the shards of the rejected write remain")
				}
			} else if must(t, err); s.envelopeOf("k").KeyName != "one" {
				t.Error("the version does not have the name of its key")
			}
		})
	}
}

func TestReplicaInTransitCannotCommitRetiredKey(t *testing.T) {
	source, s := newKeyedStore(t), newKeyedStore(t)
	source.put("k", []byte("x"), newCustomerKey(t, 1))
	a := source.exportAdoption()
	a.Sealed.Body = io.MultiReader(hookReader{func() { s.changeKeys(CustomerKeyChange{Name: "one", Retire: true}) }}, a.Sealed.Body)
	_, err := s.AcceptReplica(t.Context(), &Replica{Adoption: *a})
	wantKind(t, err, kind.InvalidRequest)
}

func TestImportAcceptsUnregisteredKeyDespiteEnforcement(t *testing.T) {
	source, s, enforce := newKeyedStore(t), newKeyedStore(t), true
	s.changeKeys(CustomerKeyChange{Enforce: &enforce})
	source.put("k", []byte("x"), newCustomerKey(t, 2))
	must(t, s.Adopt(t.Context(), source.exportAdoption()))
}

// Without its data, an imported version could never be rotated away from the retired key.
func TestImportedVersionIsFilledDespiteRetiredKey(t *testing.T) {
	for _, multipart := range []bool{false, true} {
		s, key := newKeyedStore(t), newCustomerKey(t, 1)
		a := newTestAdoption(1, []byte("x"))
		stub := *a
		stub.Parts, stub.Origin = nil, &metapb.Origin{Source: "old", Customer: true}
		must(t, s.Adopt(t.Context(), &stub))
		s.changeKeys(CustomerKeyChange{Name: "one", Retire: true})
		s.fenceKeys()
		a.Customer, a.Multipart, a.VerifyETag = key, multipart, false
		must(t, s.FillData(t.Context(), a))
		must(t, s.rewrap(RewrapRequest{Key: "k", OldKey: key, NewKey: newCustomerKey(t, 2)}))
	}
}

// rolledBackSystem reports an old revision for every bucket until a bucket is updated.
type rolledBackSystem struct {
	Metadata
	updated bool
}

func (m *rolledBackSystem) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	m.updated = m.updated || cmd.GetUpdateBucket() != nil
	return m.Metadata.Apply(ctx, group, cmd)
}

func (m *rolledBackSystem) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	a, err := m.Metadata.Query(ctx, group, q)
	for _, b := range a.GetBuckets() {
		if !m.updated {
			b.Revision = 1
		}
	}
	return a, err
}

func TestWritesResumeAfterSystemGroupIsRecoveredFromBeforeFence(t *testing.T) {
	s := newKeyedStore(t)
	s.fenceKeys()
	front := s.newFrontNode()
	front.cfg.Metadata = &rolledBackSystem{Metadata: s.meta}
	front.put("k", []byte("x"), newCustomerKey(t, 1))
}

func TestFenceRequiresFinishedUpgrade(t *testing.T) {
	withFakeClock(t, func(t *testing.T) {
		s := newStore(t)
		s.cfg.Level = func() release.Level { return release.KeyFences - 1 }
		b, err := s.catalog.lookupBucket(t.Context(), "b")
		must(t, err)
		s.cfg.Metadata = &delayedMetadata{s.meta, func(cmd *metapb.Command) { t.Errorf("a %T was proposed", cmd.Op) }}
		wantKind(t, s.fenceKeyWrites(t.Context(), b), kind.InvalidRequest)
	})
}

// A new command or field that carries an envelope must be added to Command.NewEnvelope, which both
// admitCommand and the key fence use.
func TestEveryEnvelopeInACommandIsAdmitted(t *testing.T) {
	found := 0
	var walk func(path []protoreflect.FieldDescriptor, message protoreflect.MessageDescriptor)
	walk = func(path []protoreflect.FieldDescriptor, message protoreflect.MessageDescriptor) {
		if message.Name() != "Envelope" {
			for i := range message.Fields().Len() {
				// recordReplicationStatus in package fsm rejects an envelope.
				if f := message.Fields().Get(i); f.Message() != nil && f.Name() != "note_replicated" {
					walk(append(path, f), f.Message())
				}
			}
			return
		}
		cmd := &metapb.Command{}
		m := cmd.ProtoReflect()
		for _, f := range path {
			if f.Cardinality() == protoreflect.Repeated {
				t.Fatalf("%s holds several envelopes, but only one is admitted", f.FullName())
			}
			m = m.Mutable(f).Message()
		}
		if found++; cmd.NewEnvelope() != m.Interface() {
			t.Errorf("NewEnvelope ignores the envelope in %v", cmd)
		}
	}
	if walk(nil, (&metapb.Command{}).ProtoReflect().Descriptor()); found == 0 {
		t.Error("no command has an envelope")
	}
}
