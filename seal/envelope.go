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
	// OriginBucket and BindingTag are set only if Version is ReboundVersion.
	OriginBucket, BindingTag []byte
}

// Validate checks the format version and the field lengths of a version 1 envelope.
func (e Envelope) Validate() error {
	if e.Version != EnvelopeVersion {
		return fmt.Errorf("%w: envelope version %d", ErrFormat, e.Version)
	}
	if len(e.Salt) != saltSize || len(e.WrappedKey) != wrappedSize || len(e.Commitment) != commitmentSize {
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
	salt, nonce := fresh[:saltSize:saltSize], fresh[saltSize:]
	aead, commitment, err := customerKey.deriveWrappingKey(salt, b)
	if err != nil {
		return Envelope{}, err
	}
	wrapped := make([]byte, nonceSize, wrappedSize)
	copy(wrapped, nonce)
	return Envelope{
		Version:    EnvelopeVersion,
		Salt:       salt,
		WrappedKey: aead.Seal(wrapped, nonce, object, []byte(domainCustomer)),
		Commitment: commitment,
	}, nil
}

// Unwrap decrypts the object key in an envelope. It first checks the key commitment, and returns
// kind.SSECWrongKey if the customer key or the binding is wrong. If the commitment matches but the
// wrapped key was modified, it returns kind.Corrupt.
func Unwrap(e Envelope, customerKey *CustomerKey, b Binding) (*ObjectKey, error) {
	if err := e.Validate(); err != nil {
		return nil, err
	}
	aead, commitment, err := customerKey.deriveWrappingKey(e.Salt, b)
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
	return &ObjectKey{newRedactedKey(object)}, nil
}

// deriveWrappingKey derives the wrapping key and the key commitment. Both come from a single HKDF
// call, so a matching commitment proves that the wrapping key is correct.
func (c *CustomerKey) deriveWrappingKey(salt []byte, b Binding) (cipher.AEAD, []byte, error) {
	s, err := c.material()
	if err != nil {
		return nil, nil, err
	}
	okm, err := hkdf.Key(sha256.New, s.b[:], salt, b.hkdfInfo(domainCustomer), KeySize+commitmentSize)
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
