package seal

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"io"

	"holdfast/internal/kind"
)

// ManagedVersion is the format version of an envelope whose wrapping key comes from a KMS.
const ManagedVersion = 2

// Size limits for the KMS values that are stored with each object.
const (
	MaxKMSBlob  = 1024 // bytes in a wrapped data key
	MaxKMSKeyID = 256  // bytes in a master key name
)

const (
	domainSSES3        = "holdfast/sse-s3/v1"
	domainSSEKMS       = "holdfast/sse-kms/v1"
	domainHedgeManaged = "holdfast/hedge/managed/v1"
)

// Method identifies a type of encryption in which the server manages the keys. Its numeric values
// are stored on disk.
type Method uint32

// The encryption methods with server-managed keys. The zero Method means that the object is
// unencrypted or uses SSE-C.
const (
	SSES3  Method = 1 // the server's own master key
	SSEKMS Method = 2 // a KMS key chosen by the client or the bucket
)

// Header returns the value of the x-amz-server-side-encryption header for m, or "" if there is
// none.
func (m Method) Header() string {
	switch m {
	case SSES3:
		return Algorithm
	case SSEKMS:
		return "aws:kms"
	}
	return ""
}

// domain returns the HKDF domain label for m. Each method has its own label, so an SSE-S3 envelope
// cannot be opened as SSE-KMS, or vice versa.
func (m Method) domain() string {
	switch m {
	case SSES3:
		return domainSSES3
	case SSEKMS:
		return domainSSEKMS
	}
	return ""
}

// KMSKey is a 32-byte key from a KMS: either a data key that wraps object keys, or a master key.
// Every fmt verb and encoder prints it as REDACTED.
type KMSKey struct{ redactedKey }

// NewKMSKey copies the 32 bytes of b into a new key. It always zeroes b, even if the length is
// wrong.
func NewKMSKey(b []byte) (*KMSKey, error) {
	if len(b) != KeySize {
		n := len(b)
		clear(b)
		return nil, kind.New(kind.Corrupt, "seal: KMS key has invalid length %d", n)
	}
	return &KMSKey{newRedactedKey(b)}, nil
}

// Derive returns n bytes derived from the key with HKDF-SHA256, without exposing the key itself.
// The info string consists of domain and fields, each prefixed with its length.
func (k *KMSKey) Derive(salt []byte, n int, domain string, fields ...[]byte) ([]byte, error) {
	key, err := k.keyBytes()
	if err != nil {
		return nil, err
	}
	okm, err := hkdf.Key(sha256.New, key, salt, hkdfInfo(domain, fields...), n)
	if err != nil {
		return nil, fmt.Errorf("seal: derive key: %w", err)
	}
	return okm, nil
}

// Clone returns an independent copy of the key, which must be zeroed separately.
func (k *KMSKey) Clone() (*KMSKey, error) {
	key, err := k.keyBytes()
	if err != nil {
		return nil, err
	}
	return NewKMSKey(append(make([]byte, 0, KeySize), key...))
}

// Zero clears the key. It must not be called concurrently with other methods.
func (k *KMSKey) Zero() {
	if k != nil {
		k.zero()
	}
}

func (k *KMSKey) keyBytes() ([]byte, error) {
	if k == nil {
		return nil, ErrZeroed
	}
	s, err := k.liveMaterial()
	if err != nil {
		return nil, err
	}
	return s.b[:], nil
}

// KeyRef holds the values needed to retrieve a data key from the KMS. An envelope is bound to every
// field of its KeyRef.
type KeyRef struct {
	Method    Method
	KeyID     string  // name of the master key in the KMS
	Blob      []byte  // the data key, wrapped by the KMS
	Context   Context // pairs sent by the client; aws:s3:arn is added on each use
	BucketKey bool    // the data key is a bucket key, bound to the bucket's ARN
}

// ManagedEnvelope is the stored form of an object key wrapped under a KMS data key. The package
// comment describes the format.
type ManagedEnvelope struct {
	Version uint32
	KeyRef
	Salt       []byte
	WrappedKey []byte
	Commitment []byte
}

// WrapManaged encrypts the object key under kmsKey and binds the resulting envelope to b. ref
// specifies how to retrieve kmsKey from the KMS later. To rotate the KMS key, unwrap the object key
// and wrap it again. The object data does not change.
func (k *ObjectKey) WrapManaged(kmsKey *KMSKey, ref KeyRef, b Binding, rand io.Reader) (ManagedEnvelope, error) {
	if err := ref.validate(); err != nil {
		return ManagedEnvelope{}, err
	}
	object, err := k.keyBytes()
	if err != nil {
		return ManagedEnvelope{}, err
	}
	fresh, err := deriveHedged(object, hkdfInfo(domainHedgeManaged, ref.boundFields(b)...), saltSize+nonceSize, rand)
	if err != nil {
		return ManagedEnvelope{}, err
	}
	salt, nonce := fresh[:saltSize:saltSize], fresh[saltSize:]
	aead, commitment, err := ref.deriveWrappingKey(kmsKey, salt, b)
	if err != nil {
		return ManagedEnvelope{}, err
	}
	wrapped := make([]byte, nonceSize, wrappedSize)
	copy(wrapped, nonce)
	return ManagedEnvelope{
		Version:    ManagedVersion,
		KeyRef:     ref,
		Salt:       salt,
		WrappedKey: aead.Seal(wrapped, nonce, object, []byte(ref.Method.domain())),
		Commitment: commitment,
	}, nil
}

// UnwrapManaged decrypts the object key in an envelope. kmsKey is the data key that the KMS
// decrypted from envelope.Blob. If the envelope was modified or belongs to another object,
// UnwrapManaged returns kind.Corrupt. There is no wrong-key error, because the client does not
// supply the key.
func UnwrapManaged(envelope ManagedEnvelope, kmsKey *KMSKey, b Binding) (*ObjectKey, error) {
	if envelope.Version != ManagedVersion {
		return nil, fmt.Errorf("%w: managed envelope version %d", ErrFormat, envelope.Version)
	}
	if err := envelope.validate(); err != nil {
		return nil, err
	}
	if len(envelope.Salt) != saltSize || len(envelope.WrappedKey) != wrappedSize || len(envelope.Commitment) != commitmentSize {
		return nil, kind.New(kind.Corrupt, "seal: managed envelope has invalid field lengths: salt %d, wrapped key %d, commitment %d",
			len(envelope.Salt), len(envelope.WrappedKey), len(envelope.Commitment))
	}
	aead, commitment, err := envelope.deriveWrappingKey(kmsKey, envelope.Salt, b)
	if err != nil {
		return nil, err
	}
	if subtle.ConstantTimeCompare(commitment, envelope.Commitment) != 1 {
		return nil, kind.New(kind.Corrupt, "seal: managed envelope was modified or belongs to another object")
	}
	object, err := aead.Open(nil, envelope.WrappedKey[:nonceSize], envelope.WrappedKey[nonceSize:], []byte(envelope.Method.domain()))
	if err != nil {
		return nil, kind.New(kind.Corrupt, "seal: wrapped object key is corrupt")
	}
	return &ObjectKey{newRedactedKey(object)}, nil
}

func (r KeyRef) validate() error {
	switch {
	case r.Method.domain() == "":
		return fmt.Errorf("%w: encryption method %d", ErrFormat, r.Method)
	case r.KeyID == "" || len(r.KeyID) > MaxKMSKeyID, len(r.Blob) == 0 || len(r.Blob) > MaxKMSBlob:
		return kind.New(kind.Corrupt, "seal: invalid KMS key reference (key ID length %d, wrapped data key length %d)", len(r.KeyID), len(r.Blob))
	}
	return r.Context.validate()
}

// boundFields returns the values that an envelope is bound to: the object version and everything
// that identifies the data key.
func (r KeyRef) boundFields(b Binding) [][]byte {
	bucketKey := []byte{0}
	if r.BucketKey {
		bucketKey[0] = 1
	}
	return [][]byte{b.Bucket[:], []byte(b.Key), b.Version[:], []byte(r.KeyID), r.Blob, r.Context.Canonical(), bucketKey}
}

// deriveWrappingKey derives the wrapping key and the key commitment. Both come from a single HKDF
// call, so a matching commitment proves that the wrapping key is correct.
func (r KeyRef) deriveWrappingKey(kmsKey *KMSKey, salt []byte, b Binding) (cipher.AEAD, []byte, error) {
	okm, err := kmsKey.Derive(salt, KeySize+commitmentSize, r.Method.domain(), r.boundFields(b)...)
	if err != nil {
		return nil, nil, err
	}
	aead, err := newGCM(okm[:KeySize])
	clear(okm[:KeySize])
	return aead, okm[KeySize:], err
}
