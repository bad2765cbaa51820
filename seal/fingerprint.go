package seal

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
)

const (
	// FingerprintSize is the size of a key fingerprint and of its salt, in bytes.
	FingerprintSize   = 32
	domainFingerprint = "holdfast/key-fingerprint/v1"
)

// Fingerprint returns a salted hash that identifies the key. Two fingerprints are comparable only
// if they use the same salt. The fingerprint is computed as:
//
//	HKDF-SHA256(secret = customer key, salt, info = LP("holdfast/key-fingerprint/v1"), length = 32)
//
// It is safe to store: it cannot be used to open an envelope, and fingerprints with different salts
// cannot be linked to each other.
func (c *CustomerKey) Fingerprint(salt []byte) ([]byte, error) {
	s, err := c.material()
	if err != nil {
		return nil, err
	}
	if len(salt) != FingerprintSize {
		return nil, fmt.Errorf("seal: fingerprint salt must be %d bytes, got %d", FingerprintSize, len(salt))
	}
	fingerprint, err := hkdf.Key(sha256.New, s.b[:], salt, hkdfInfo(domainFingerprint), FingerprintSize)
	if err != nil {
		return nil, fmt.Errorf("seal: derive fingerprint: %w", err)
	}
	return fingerprint, nil
}

// Equal reports whether c and other are the same key. It returns false if either key is nil or has
// been zeroed.
func (c *CustomerKey) Equal(other *CustomerKey) bool {
	a, errA := c.material()
	b, errB := other.material()
	return errA == nil && errB == nil && subtle.ConstantTimeCompare(a.b[:], b.b[:]) == 1
}
