package secret

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
)

const (
	fingerprintSize = 6
	nonceSize       = 12
	tagSize         = 16
)

// ErrSealed is returned by Open for data that was sealed with a different secret or has been
// modified.
var ErrSealed = errors.New("secret: cannot decrypt: wrong cluster secret or corrupt data")

// Generate returns a new random cluster secret.
func Generate(rand io.Reader) (Cluster, error) {
	b := make([]byte, Size)
	if _, err := io.ReadFull(rand, b); err != nil {
		return Cluster{}, fmt.Errorf("secret: read random bytes: %w", err)
	}
	return Cluster{newRedactedBytes(b)}, nil
}

// Equal compares two secrets in constant time.
func (c Cluster) Equal(other Cluster) bool {
	return subtle.ConstantTimeCompare(c.bytes(), other.bytes()) == 1
}

// Fingerprint returns 12 hexadecimal digits that identify the secret without revealing it, or "" if
// the secret is unset.
func (c Cluster) Fingerprint() string {
	b, err := c.Derive("fingerprint", fingerprintSize)
	if err != nil {
		return ""
	}
	return hex.EncodeToString(b)
}

// Seal encrypts the inner secret with a key derived from c, and returns the nonce followed by the
// AES-256-GCM ciphertext. The key also depends on the context string, so Open must be given the
// same string.
func (c Cluster) Seal(inner Cluster, context string, rand io.Reader) ([]byte, error) {
	if len(inner.bytes()) != Size {
		return nil, errors.New("secret: cannot seal an empty secret")
	}
	aead, err := c.aead(context)
	if err != nil {
		return nil, err
	}
	nonce := make([]byte, nonceSize, nonceSize+Size+tagSize)
	if _, err := io.ReadFull(rand, nonce); err != nil {
		return nil, fmt.Errorf("secret: read random bytes: %w", err)
	}
	return aead.Seal(nonce, nonce, inner.bytes(), nil), nil
}

// Open decrypts the output of Seal.
func (c Cluster) Open(sealed []byte, context string) (Cluster, error) {
	aead, err := c.aead(context)
	if err != nil {
		return Cluster{}, err
	}
	if len(sealed) != nonceSize+Size+tagSize {
		return Cluster{}, ErrSealed
	}
	b, err := aead.Open(nil, sealed[:nonceSize], sealed[nonceSize:], nil)
	if err != nil {
		return Cluster{}, ErrSealed
	}
	return Cluster{newRedactedBytes(b)}, nil
}

func (c Cluster) aead(context string) (cipher.AEAD, error) {
	key, err := c.Derive("seal/"+context, 32)
	if err != nil {
		return nil, err
	}
	defer clear(key)
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("secret: %w", err)
	}
	return cipher.NewGCM(block)
}
