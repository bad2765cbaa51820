package seal

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// ReboundVersion is the format version of an envelope that was created in another bucket.
const ReboundVersion = 3

const (
	// purposeBinding is the label for deriving the binding key from the cluster's root key.
	purposeBinding = "sse-c-binding"
	domainBinding  = "holdfast/sse-c-binding/v1"
)

// BindingKey authenticates the envelopes that a cluster has accepted from other buckets. It cannot
// decrypt anything. It prints as REDACTED.
type BindingKey struct{ redactedKey }

// RootKey is the root key of a cluster. It is implemented by secret.Cluster.
type RootKey interface {
	Derive(purpose string, n int) ([]byte, error)
}

// NewBindingKey derives the binding key of a cluster.
func NewBindingKey(root RootKey) (*BindingKey, error) {
	b, err := root.Derive(purposeBinding, KeySize)
	if err != nil {
		return nil, fmt.Errorf("seal: derive binding key: %w", err)
	}
	return &BindingKey{newRedactedKey(b)}, nil
}

// Rebind binds an envelope from another bucket to the object version b, and returns the envelope to
// store. e must be a version 1 envelope that was created in the origin bucket for the same object
// key and version ID. Rebind does not need the customer key.
func (k *BindingKey) Rebind(e Envelope, origin id.Bucket, b Binding) (Envelope, error) {
	if err := e.Validate(); err != nil {
		return Envelope{}, err
	}
	if origin == b.Bucket { // the envelope has returned to the bucket that created it
		return e, nil
	}
	e.Version, e.OriginBucket = ReboundVersion, origin[:]
	var err error
	e.BindingTag, err = k.bindingTag(e, b)
	return e, err
}

// Verify checks that a rebound envelope is bound to the object version b. Like Unwrap, it returns
// kind.SSECWrongKey if the envelope belongs to another object version. It returns nil for envelopes
// in other formats, because their key derivation already includes b.
func (k *BindingKey) Verify(e Envelope, b Binding) error {
	if e.Version != ReboundVersion {
		return nil
	}
	want, err := k.bindingTag(e, b)
	if err == nil && !hmac.Equal(want, e.BindingTag) {
		err = ErrWrongKey()
	}
	return err
}

// Original returns the version 1 envelope that e was created from, and the binding to pass to
// Unwrap. Envelopes in other formats are returned unchanged. Original does not authenticate the
// origin bucket, so call BindingKey.Verify first.
func (e Envelope) Original(b Binding) (Envelope, Binding, error) {
	if e.Version != ReboundVersion {
		return e, b, nil
	}
	var err error
	if b.Bucket, err = id.FromBytes[id.Bucket](e.OriginBucket); err != nil {
		return Envelope{}, b, kind.Wrap(kind.Corrupt, err, "seal: invalid origin bucket in envelope")
	}
	return Envelope{Version: EnvelopeVersion, Salt: e.Salt, WrappedKey: e.WrappedKey, Commitment: e.Commitment}, b, nil
}

func (k *BindingKey) bindingTag(e Envelope, b Binding) ([]byte, error) {
	if k == nil {
		return nil, ErrZeroed
	}
	s, err := k.liveMaterial()
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, s.b[:])
	mac.Write([]byte(hkdfInfo(domainBinding, b.Bucket[:], []byte(b.Key), b.Version[:], e.OriginBucket, e.Salt, e.WrappedKey, e.Commitment)))
	return mac.Sum(nil), nil
}
