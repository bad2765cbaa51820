package object

import (
	"bytes"
	"testing"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

func (s *testStore) rewrap(r RewrapRequest) error {
	r.Bucket, r.Authorize = "b", func(*Info) error { return nil }
	_, err := s.Rewrap(s.t.Context(), r)
	return err
}

func (s *testStore) envelopeOf(key string) *metapb.Envelope {
	s.t.Helper()
	t, err := s.resolveTarget(s.t.Context(), "b", key)
	must(s.t, err)
	m, err := s.queryVersion(s.t.Context(), t, "", &metapb.GetVersion{WithoutParts: true})
	must(s.t, err)
	return m.Envelope
}

func TestRewrapChangesKeyOfOneVersion(t *testing.T) {
	s := newStore(t)
	enabled := metapb.Versioning_ENABLED
	_, err := s.UpdateBucket(t.Context(), "b", BucketChange{Versioning: &enabled})
	must(t, err)
	old, fresh := newCustomerKey(t, 1), newCustomerKey(t, 2)
	for _, size := range []int{0, 100, 300_000} {
		body := s.randomBytes(size)
		noncurrent := s.put("key", body, old)
		s.put("key", body, old)
		shards := s.countShards()
		request := RewrapRequest{Key: "key", VersionID: noncurrent.VersionID, OldKey: old, NewKey: fresh}
		must(t, s.rewrap(request))
		must(t, s.rewrap(request)) // a repeated request succeeds
		got, r, err := s.get(GetRequest{Key: "key", VersionID: noncurrent.VersionID, Customer: fresh})
		must(t, err)
		if !bytes.Equal(got, body) || r.ETag != noncurrent.ETag || !r.Modified.Equal(noncurrent.Modified) || *r.Checksum != *noncurrent.Checksum || s.countShards() != shards {
			t.Errorf("%d bytes: the version has changed: %+v", size, r.Info)
		}
		_, _, err = s.get(GetRequest{Key: "key", VersionID: noncurrent.VersionID, Customer: old})
		wantKind(t, err, kind.SSECWrongKey)
		_, _, err = s.get(GetRequest{Key: "key", Customer: old})
		must(t, err)
		wantKind(t, s.rewrap(RewrapRequest{Key: "key", OldKey: newCustomerKey(t, 3), NewKey: fresh}), kind.SSECWrongKey)
	}
}

func TestRewrapBetweenEncryptionModes(t *testing.T) {
	s := newStore(t)
	k := s.enableKMS()
	must(t, k.Create(t.Context(), "mine"))
	must(t, k.Create(t.Context(), "next"))
	toKMS := seal.SSE{Method: seal.SSEKMS, KeyID: "next"}
	for name, put := range encryptionModes(t) {
		put.Bucket, put.Key, put.Body, put.Size = "b", name, bytes.NewReader([]byte("text")), 4
		_, err := s.Put(t.Context(), put)
		must(t, err)
	}
	wantKind(t, s.rewrap(RewrapRequest{Key: "plain", SSE: toKMS}), kind.InvalidRequest)
	wantKind(t, s.rewrap(RewrapRequest{Key: "SSE-C", SSE: toKMS}), kind.InvalidRequest)
	wantKind(t, s.rewrap(RewrapRequest{Key: "SSE-S3", OldKey: newCustomerKey(t, 1), NewKey: newCustomerKey(t, 2)}), kind.SSECNotApplicable)
	context := s.envelopeOf("SSE-KMS").KmsContext
	must(t, s.rewrap(RewrapRequest{Key: "SSE-S3", SSE: toKMS}))
	must(t, s.rewrap(RewrapRequest{Key: "SSE-KMS", SSE: toKMS}))
	must(t, k.Disable(t.Context(), "mine"))
	for _, key := range []string{"SSE-S3", "SSE-KMS"} {
		if got, r, err := s.get(GetRequest{Key: key}); err != nil || string(got) != "text" || r.SSE.KeyID != "next" {
			t.Errorf("%s: %q, %v", key, got, err)
		}
	}
	if !bytes.Equal(s.envelopeOf("SSE-KMS").KmsContext, context) {
		t.Error("the encryption context was not preserved")
	}
}

// Recording a key's name on a replica must not take precedence over a pending rotation.
func TestRewrapTimeAdvancesOnlyWithNewKey(t *testing.T) {
	s := newStore(t)
	old := newCustomerKey(t, 1)
	s.put("key", nil, old)
	start := time.Now().UnixMilli()
	for want, level := range []release.Level{release.Deliveries, release.KeyRotation} {
		s.cfg.Level = func() release.Level { return level }
		must(t, s.rewrap(RewrapRequest{Key: "key", OldKey: old, NewKey: newCustomerKey(t, 1)}))
		if got := s.envelopeOf("key").RewrappedMs; got != int64(want) {
			t.Errorf("with the same key at level %d: %d, want %d", level, got, want)
		}
	}
	must(t, s.rewrap(RewrapRequest{Key: "key", OldKey: old, NewKey: newCustomerKey(t, 2)}))
	if got := s.envelopeOf("key").RewrappedMs; got < start {
		t.Errorf("with a new key: %d, want at least %d", got, start)
	}
}

func TestKeyOperationsRequireFinishedUpgrade(t *testing.T) {
	s := newStore(t)
	key := newCustomerKey(t, 1)
	s.put("key", nil, key)
	now := time.Now()
	s.cfg.Level = func() release.Level { return release.KeyRotation - 1 }
	s.cfg.Now = func() time.Time { now = now.Add(levelWaitTimeout + time.Second); return now }
	wantKind(t, s.rewrap(RewrapRequest{Key: "key", OldKey: key, NewKey: newCustomerKey(t, 2)}), kind.InvalidRequest)
	_, err := s.ChangeCustomerKeys(t.Context(), "b", CustomerKeyChange{Name: "k", Register: key})
	wantKind(t, err, kind.InvalidRequest)
	_, err = s.ListKeyUsage(t.Context(), KeyUsageRequest{Bucket: "b", Limit: 1})
	wantKind(t, err, kind.InvalidRequest)
}
