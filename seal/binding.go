package seal

import (
	"crypto/hmac"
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

// BindingKey authenticates the envelopes that a cluster has accepted from other buckets, and the
// key records of objects from MinIO. It cannot decrypt anything. It prints as REDACTED.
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
// store. e must have been created in the origin bucket for the same object key and version ID, or
// by NewMinIOEnvelope, in which case origin is ignored. Rebind does not need the customer key.
func (k *BindingKey) Rebind(e Envelope, origin id.Bucket, b Binding) (Envelope, error) {
	if err := e.Validate(); err != nil {
		return Envelope{}, err
	}
	switch {
	case e.Version == MinIOVersion:
	case origin == b.Bucket: // the envelope has returned to the bucket that created it
		return e, nil
	case e.Version == RotatedMinIOVersion:
		e.OriginBucket = origin[:]
	default:
		e.Version, e.OriginBucket = ReboundVersion, origin[:]
	}
	var err error
	e.BindingTag, err = k.bindingTag(e, b)
	return e, err
}

// isRebound reports whether the wrapping key of e was derived with e.OriginBucket.
func (e Envelope) isRebound() bool {
	return e.Version == ReboundVersion || e.Version == RotatedMinIOVersion && len(e.OriginBucket) > 0
}

// Unwrap verifies a stored SSE-C envelope of any format, and decrypts its object key. If the object
// is from MinIO, the returned key verifies each part record that it opens.
func (k *BindingKey) Unwrap(e Envelope, customerKey *CustomerKey, b Binding) (*ObjectKey, error) {
	if err := k.Verify(e, b); err != nil {
		return nil, err
	}
	original, origin, err := e.Original(b)
	if err != nil {
		return nil, err
	}
	key, err := Unwrap(original, customerKey, origin)
	if err == nil && e.IsMinIO() {
		(*key.p).minio.binder = k.Parts(e, b)
	}
	return key, err
}

// Verify checks that an envelope from Rebind is bound to the object version b. Like Unwrap, it
// returns kind.SSECWrongKey if the envelope belongs to another object version. It returns nil for
// other envelopes, because their key derivation already includes b.
func (k *BindingKey) Verify(e Envelope, b Binding) error {
	if !e.isRebound() && e.Version != MinIOVersion {
		return nil
	}
	want, err := k.bindingTag(e, b)
	if err == nil && !hmac.Equal(want, e.BindingTag) {
		err = ErrWrongKey()
	}
	return err
}

// Original returns the envelope from which a rebound envelope was created, and the binding to pass
// to Unwrap. Other envelopes are returned unchanged. Original does not authenticate the
// origin bucket, so call BindingKey.Verify first.
func (e Envelope) Original(b Binding) (Envelope, Binding, error) {
	if !e.isRebound() {
		return e, b, nil
	}
	var err error
	if b.Bucket, err = id.FromBytes[id.Bucket](e.OriginBucket); err != nil {
		return Envelope{}, b, kind.Wrap(kind.Corrupt, err, "seal: invalid origin bucket in envelope")
	}
	if e.Version == ReboundVersion {
		e.Version = EnvelopeVersion
	}
	e.OriginBucket, e.BindingTag = nil, nil
	return e, b, nil
}

func (k *BindingKey) bindingTag(e Envelope, b Binding) ([]byte, error) {
	fields := [][]byte{b.Bucket[:], []byte(b.Key), b.Version[:], e.OriginBucket, e.Salt, e.WrappedKey, e.Commitment}
	if e.IsMinIO() {
		return k.tag(domainMinIOBinding, append(fields, e.MinIOIV, []byte(e.MinIOBucket))...)
	}
	return k.tag(domainBinding, fields...)
}

func (k *BindingKey) tag(domain string, fields ...[]byte) ([]byte, error) {
	if k == nil {
		return nil, ErrZeroed
	}
	s, err := k.liveMaterial()
	if err != nil {
		return nil, err
	}
	return hmacSHA256(s.b[:], hkdfInfo(domain, fields...)), nil
}
