package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// The format version of an envelope, and the sizes of its fields in bytes.
const (
	EnvelopeVersion = 1
	saltSize        = 32
	nonceSize       = 12
	commitmentSize  = 32
	wrappedSize     = nonceSize + KeySize + Overhead
)

// Domain separation labels for HKDF. Each label is the first field of an info string. The info
// string binds the derived key to an object version.
const (
	domainCustomer = "holdfast/sse-c/v1"
	domainHedge    = "holdfast/hedge/envelope/v1"
)

// ErrFormat is returned for an unsupported format version.
var ErrFormat = errors.New("seal: unknown format version")

// Binding identifies the object version that an envelope belongs to. The envelope cannot be opened
// with any other binding.
type Binding struct {
	Bucket  id.Bucket
	Key     string
	Version id.Version
}

// Envelope is the stored form of an object key wrapped under a customer key. The package comment
// describes the format.
type Envelope struct {
	Version    uint32
	Salt       []byte
	WrappedKey []byte
	Commitment []byte
	// OriginBucket and BindingTag are set by BindingKey.Rebind.
	OriginBucket, BindingTag []byte
	// MinIOIV is set only if IsMinIO returns true, and MinIOBucket only if Version is MinIOVersion.
	MinIOIV     []byte
	MinIOBucket string
}

// Validate checks the format version and the field lengths of an envelope that is not rebound.
func (e Envelope) Validate() error {
	switch {
	case e.Version == MinIOVersion:
		return e.validateMinIO()
	case e.Version != EnvelopeVersion && e.Version != RotatedMinIOVersion:
		return fmt.Errorf("%w: envelope version %d", ErrFormat, e.Version)
	case e.MinIOBucket != "", e.IsMinIO() && len(e.MinIOIV) != saltSize, !e.IsMinIO() && len(e.MinIOIV) > 0:
		return kind.New(kind.Corrupt, "seal: envelope of version %d has invalid MinIO fields", e.Version)
	case len(e.Salt) != saltSize || len(e.WrappedKey) != wrappedSize || len(e.Commitment) != commitmentSize:
		return kind.New(kind.Corrupt, "seal: envelope has invalid field lengths: salt %d, wrapped key %d, commitment %d",
			len(e.Salt), len(e.WrappedKey), len(e.Commitment))
	}
	return nil
}

// ObjectKey is the random root key of one object version. It prints as REDACTED.
type ObjectKey struct{ redactedKey }

// NewObjectKey generates an object key from rand.
func NewObjectKey(rand io.Reader) (*ObjectKey, error) {
	var b [KeySize]byte
	if _, err := io.ReadFull(rand, b[:]); err != nil {
		return nil, fmt.Errorf("seal: read random bytes: %w", err)
	}
	return &ObjectKey{newRedactedKey(b[:])}, nil
}

// Zero clears the key. It must not be called concurrently with other methods.
func (k *ObjectKey) Zero() {
	if k != nil {
		k.zero()
	}
}

// Wrap encrypts the object key under the customer key and binds the resulting envelope to b. To
// rotate the customer key, unwrap the object key and wrap it under the new customer key. The object
// data does not change.
func (k *ObjectKey) Wrap(customerKey *CustomerKey, b Binding, rand io.Reader) (Envelope, error) {
	object, err := k.keyBytes()
	if err != nil {
		return Envelope{}, err
	}
	// Derive the salt and nonce from the object key as well as from random bytes. See deriveHedged.
	fresh, err := deriveHedged(object, b.hkdfInfo(domainHedge), saltSize+nonceSize, rand)
	if err != nil {
		return Envelope{}, err
	}
	e, nonce := Envelope{Version: EnvelopeVersion, Salt: fresh[:saltSize:saltSize]}, fresh[saltSize:]
	if origin := (*k.p).minio; origin != nil {
		e.Version, e.MinIOIV = RotatedMinIOVersion, origin.iv
	}
	aead, commitment, err := customerKey.deriveWrappingKey(e, b)
	if err != nil {
		return Envelope{}, err
	}
	wrapped := make([]byte, nonceSize, wrappedSize)
	copy(wrapped, nonce)
	e.WrappedKey, e.Commitment = aead.Seal(wrapped, nonce, object, []byte(domainCustomer)), commitment
	return e, nil
}

// Unwrap decrypts the object key in an envelope. It first checks the key commitment, and returns
// kind.SSECWrongKey if the customer key or the binding is wrong. If the commitment matches but the
// wrapped key was modified, it returns kind.Corrupt.
//
// Neither Unwrap nor the key that it returns checks any tag of the binding key. Use
// BindingKey.Unwrap wherever that key is available.
func Unwrap(e Envelope, customerKey *CustomerKey, b Binding) (*ObjectKey, error) {
	if err := e.Validate(); err != nil {
		return nil, err
	}
	if e.Version == MinIOVersion {
		object, err := UnsealMinIOKey(customerKey, e.Salt, e.WrappedKey, e.MinIOBucket, b.Key)
		if err != nil {
			return nil, err
		}
		return e.newObjectKey(object[:]), nil
	}
	aead, commitment, err := customerKey.deriveWrappingKey(e, b)
	if err != nil {
		return nil, err
	}
	if subtle.ConstantTimeCompare(commitment, e.Commitment) != 1 {
		return nil, ErrWrongKey()
	}
	object, err := aead.Open(nil, e.WrappedKey[:nonceSize], e.WrappedKey[nonceSize:], []byte(domainCustomer))
	if err != nil {
		return nil, kind.New(kind.Corrupt, "seal: wrapped object key is corrupt")
	}
	return e.newObjectKey(object), nil
}

// newObjectKey returns the key that was decrypted from e, and zeroes object.
func (e Envelope) newObjectKey(object []byte) *ObjectKey {
	k := &ObjectKey{newRedactedKey(object)}
	if e.IsMinIO() {
		(*k.p).minio = &minioOrigin{iv: e.MinIOIV}
	}
	return k
}

// deriveWrappingKey derives the wrapping key and the key commitment. Both come from a single HKDF
// call, so a matching commitment proves that the wrapping key is correct.
func (c *CustomerKey) deriveWrappingKey(e Envelope, b Binding) (cipher.AEAD, []byte, error) {
	s, err := c.material()
	if err != nil {
		return nil, nil, err
	}
	info := b.hkdfInfo(domainCustomer)
	if e.IsMinIO() { // a separate domain, so that a native envelope cannot be relabeled
		info = hkdfInfo(domainMinIO, b.Bucket[:], []byte(b.Key), b.Version[:], e.MinIOIV)
	}
	okm, err := hkdf.Key(sha256.New, s.b[:], e.Salt, info, KeySize+commitmentSize)
	if err != nil {
		return nil, nil, fmt.Errorf("seal: derive key: %w", err)
	}
	aead, err := newGCM(okm[:KeySize])
	clear(okm[:KeySize])
	return aead, okm[KeySize:], err
}

func (b Binding) hkdfInfo(domain string) string {
	return hkdfInfo(domain, b.Bucket[:], []byte(b.Key), b.Version[:])
}

func (k *ObjectKey) keyBytes() ([]byte, error) {
	if k == nil {
		return nil, ErrZeroed
	}
	s, err := k.liveMaterial()
	if err != nil {
		return nil, err
	}
	return s.b[:], nil
}

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, fmt.Errorf("seal: %w", err)
	}
	return aead, nil
}
