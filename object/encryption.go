package object

import (
	"context"
	"fmt"
	"io"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
	"holdfast/seal/kms"
)

// Keys wraps and unwraps object keys with server-managed master keys. It is implemented by
// *kms.Envelopes.
type Keys interface {
	Wrap(ctx context.Context, key *seal.ObjectKey, sse seal.SSE, location kms.ObjectLocation) (seal.ManagedEnvelope, error)
	Unwrap(ctx context.Context, envelope seal.ManagedEnvelope, location kms.ObjectLocation) (*seal.ObjectKey, error)
}

// encryptionSpec specifies how to encrypt a new object. The zero value means no encryption.
type encryptionSpec struct {
	customer *seal.CustomerKey
	sse      seal.SSE
}

func (s encryptionSpec) isUnencrypted() bool { return s.customer == nil && s.sse.Method == 0 }

// usesSameMethod reports whether s uses the same encryption method as env.
func (s encryptionSpec) usesSameMethod(env *metapb.Envelope) bool {
	return s.isUnencrypted() == (env == nil) && seal.Method(env.GetMethod()) == s.sse.Method
}

func (t target) kmsLocation(v id.Version) kms.ObjectLocation {
	return kms.ObjectLocation{Binding: seal.Binding{Bucket: t.bucket, Key: t.key, Version: v}, BucketName: t.bucketName}
}

// newEnvelope generates an object key and wraps it for the given version. It returns a nil key and
// envelope if spec specifies no encryption.
func (e *Engine) newEnvelope(ctx context.Context, spec encryptionSpec, t target, v id.Version) (*seal.ObjectKey, *metapb.Envelope, error) {
	if spec.isUnencrypted() {
		return nil, nil, nil
	}
	key, err := seal.NewObjectKey(e.cfg.Rand)
	if err != nil {
		return nil, nil, err
	}
	env, err := e.wrapObjectKey(ctx, key, spec, t, v)
	if err != nil {
		key.Zero()
		return nil, nil, err
	}
	return key, env, nil
}

func (e *Engine) wrapObjectKey(ctx context.Context, key *seal.ObjectKey, spec encryptionSpec, t target, v id.Version) (*metapb.Envelope, error) {
	if spec.customer == nil {
		if e.cfg.Keys == nil {
			return nil, errSSENotConfigured()
		}
		m, err := e.cfg.Keys.Wrap(ctx, key, spec.sse, t.kmsLocation(v))
		if err != nil {
			return nil, err
		}
		return &metapb.Envelope{Version: m.Version, Salt: m.Salt, WrappedKey: m.WrappedKey, Commitment: m.Commitment,
			Method: uint32(m.Method), KmsKeyId: m.KeyID, KmsBlob: m.Blob, KmsContext: m.Context.Canonical(), BucketKey: m.BucketKey}, nil
	}
	env, err := key.Wrap(spec.customer, t.kmsLocation(v).Binding, e.cfg.Rand)
	if err != nil {
		return nil, err
	}
	name, err := e.catalog.lookupKeyName(ctx, t, spec.customer)
	if err != nil {
		return nil, err
	}
	stored := ciphertext.StoredEnvelope(env)
	stored.KeyName = name
	return stored, nil
}

func errSSENotConfigured() error {
	return kind.New(kind.NotImplemented, "Encryption with server-managed keys is not configured")
}

// unwrapObjectKey decrypts the object key in env, using either customerKey or a server-managed key.
// It returns nil for an unencrypted object. If customerKey is missing or does not apply to the
// object, the error is the one that S3 returns for a read request.
func (e *Engine) unwrapObjectKey(ctx context.Context, env *metapb.Envelope, customerKey *seal.CustomerKey, t target, version []byte) (*seal.ObjectKey, error) {
	managed := env.GetMethod() != 0
	switch {
	case env == nil && customerKey == nil:
		return nil, nil
	case (env == nil || managed) && customerKey != nil:
		return nil, errSSECNotApplicable()
	case customerKey == nil && !managed:
		return nil, errSSECRequired()
	}
	v, err := id.FromBytes[id.Version](version)
	if err != nil {
		return nil, kind.Wrap(kind.Corrupt, err, "invalid version ID in manifest")
	}
	if managed {
		return e.unwrapManagedKey(ctx, env, t, v)
	}
	return e.cfg.BindingKey.Unwrap(ciphertext.Envelope(env), customerKey, t.kmsLocation(v).Binding)
}

func errSSECNotApplicable() error {
	return kind.New(kind.SSECNotApplicable, "The encryption parameters are not applicable to this object.")
}

func errSSECRequired() error {
	return kind.New(kind.SSECRequired, "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to retrieve the object.")
}

func (e *Engine) unwrapManagedKey(ctx context.Context, env *metapb.Envelope, t target, v id.Version) (*seal.ObjectKey, error) {
	if e.cfg.Keys == nil {
		return nil, errSSENotConfigured()
	}
	pairs, err := seal.DecodeContext(env.KmsContext)
	if err != nil {
		return nil, err
	}
	return e.cfg.Keys.Unwrap(ctx, seal.ManagedEnvelope{
		Version: env.Version, Salt: env.Salt, WrappedKey: env.WrappedKey, Commitment: env.Commitment,
		KeyRef: seal.KeyRef{Method: seal.Method(env.Method), KeyID: env.KmsKeyId, Blob: env.KmsBlob, Context: pairs, BucketKey: env.BucketKey},
	}, t.kmsLocation(v))
}

// sseFromEnvelope returns the encryption settings to report to clients. It omits the encryption
// context, which is private.
func sseFromEnvelope(env *metapb.Envelope) seal.SSE {
	if env.GetMethod() == 0 {
		return seal.SSE{}
	}
	s := seal.SSE{Method: seal.Method(env.Method), BucketKey: env.BucketKey}
	if s.Method == seal.SSEKMS {
		s.KeyID = env.KmsKeyId
	}
	return s
}

// isSSEC reports whether env can be unwrapped only with a customer-provided key.
func isSSEC(env *metapb.Envelope) bool { return env != nil && env.Method == 0 }

// hasMD5ETag reports whether the ETag of an object with this envelope is the MD5 of its plaintext.
// As on AWS, this is true for unencrypted and SSE-S3 objects.
func hasMD5ETag(env *metapb.Envelope) bool {
	return env == nil || seal.Method(env.Method) == seal.SSES3
}

// unwrapUploadKey is like unwrapObjectKey, but returns the errors that S3 uses for multipart
// uploads.
func (e *Engine) unwrapUploadKey(ctx context.Context, u *metapb.Upload, customerKey *seal.CustomerKey, t target) (*seal.ObjectKey, error) {
	key, err := e.unwrapObjectKey(ctx, u.Envelope, customerKey, t, u.VersionId)
	switch kind.Of(err) {
	case kind.SSECNotApplicable, kind.SSECRequired:
		return nil, errUploadKeyRequired()
	case kind.SSECWrongKey:
		return nil, kind.New(kind.SSECPartMismatch, "The provided encryption parameters did not match the ones used originally.")
	}
	return key, err
}

// unwrapDataKey returns the data key and stream ID of a part. The key is nil for an unencrypted
// object.
func unwrapDataKey(key *seal.ObjectKey, p *metapb.Part) (*seal.DataKey, [16]byte, error) {
	if len(p.StreamId) != id.Size {
		return nil, [16]byte{}, kind.New(kind.Corrupt, "part %d has no stream ID", p.Number)
	}
	stream := [16]byte(p.StreamId)
	if key == nil {
		return nil, stream, nil
	}
	k, err := key.OpenDataKey(p.WrappedKey, p.Number, stream)
	if err != nil {
		return nil, stream, kind.Wrap(kind.Corrupt, err, "cannot unwrap data key of part %d", p.Number)
	}
	return k, stream, nil
}

// valueSealer is an object key or data key that can encrypt small values.
type valueSealer interface {
	*seal.ObjectKey | *seal.DataKey
	SealSmall(label string, plaintext []byte, rand io.Reader) ([]byte, error)
}

// encodeChecksum returns the stored form of a checksum. If key is not nil, the checksum is
// encrypted.
func encodeChecksum[K valueSealer](key K, label string, sum []byte, rand io.Reader) (plain, sealed []byte, err error) {
	if key == nil {
		return sum, nil, nil
	}
	sealed, err = key.SealSmall(label, sum, rand)
	return nil, sealed, err
}

// decodeObjectChecksum returns the raw value of an object checksum. It returns nil if the object
// has no checksum, or if the checksum is encrypted and key is nil.
func decodeObjectChecksum(c *metapb.Checksum, key *seal.ObjectKey) ([]byte, error) {
	switch {
	case c == nil || c.Algorithm == metapb.Checksum_NONE:
		return nil, nil
	case len(c.Sealed) == 0:
		return c.Value, nil
	case key == nil:
		return nil, nil
	}
	return wrapChecksumError(key.OpenSmall(checksumLabel, c.Sealed))
}

// decodePartChecksum returns the raw checksum of a part. It returns nil if the part has no
// checksum, or if the checksum is encrypted and key is nil.
func decodePartChecksum(p *metapb.Part, key *seal.ObjectKey) ([]byte, error) {
	c := p.Checksum
	switch {
	case c == nil || len(c.Sealed) > 0 && key == nil:
		return nil, nil
	case len(c.Sealed) == 0:
		return c.Value, nil
	}
	return decryptPartChecksum(p, key, checksumLabel, c.Sealed)
}

func decryptPartChecksum(p *metapb.Part, key *seal.ObjectKey, label string, sealed []byte) ([]byte, error) {
	k, _, err := unwrapDataKey(key, p)
	if err != nil {
		return nil, err
	}
	defer k.Zero()
	return wrapChecksumError(k.OpenSmall(label, sealed))
}

// hasCRC reports whether p has a CRC64NVME checksum, in either plain or encrypted form.
func hasCRC(p *metapb.Part) bool {
	return p.Checksum.GetAlgorithm() == metapb.Checksum_CRC64NVME || len(p.Checksum.GetCrc64Nvme()) > 0
}

// decodePartCRC returns the CRC64NVME checksum of a part, which is used to compute the CRC of the
// whole object. It returns nil if the CRC is encrypted and key is nil. It also returns nil for
// parts that an older release stored without a CRC.
func decodePartCRC(p *metapb.Part, key *seal.ObjectKey) ([]byte, error) {
	c := p.Checksum
	switch {
	case c.GetAlgorithm() == metapb.Checksum_CRC64NVME:
		return decodePartChecksum(p, key)
	case len(c.GetCrc64Nvme()) == 0 || len(c.Sealed) > 0 && key == nil:
		return nil, nil
	case len(c.Sealed) == 0:
		return c.Crc64Nvme, nil
	}
	return decryptPartChecksum(p, key, combineLabel, c.Crc64Nvme)
}

func wrapChecksumError(sum []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, kind.Wrap(kind.Corrupt, fmt.Errorf("object: %w", err), "cannot decrypt checksum")
	}
	return sum, nil
}
