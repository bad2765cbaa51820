package seal

import (
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"

	"holdfast/internal/kind"
)

const domainSmall = "holdfast/small/v1"

// MaxSmallSize is the maximum plaintext size in bytes for SealSmall.
const MaxSmallSize = 4096

// SealSmall encrypts a short value, such as a checksum of the plaintext. The encryption key is
// derived from k and label, so the same label is required for decryption.
func (k *ObjectKey) SealSmall(label string, plaintext []byte, rand io.Reader) ([]byte, error) {
	key, err := k.keyBytes()
	if err != nil {
		return nil, err
	}
	return sealSmall(key, label, plaintext, rand)
}

// OpenSmall decrypts a value that SealSmall encrypted with the same label. It returns kind.Corrupt
// if authentication fails.
func (k *ObjectKey) OpenSmall(label string, sealed []byte) ([]byte, error) {
	key, err := k.keyBytes()
	if err != nil {
		return nil, err
	}
	return openSmall(key, label, sealed)
}

// SealSmall is like ObjectKey.SealSmall, but uses the data key of a part.
func (d *DataKey) SealSmall(label string, plaintext []byte, rand io.Reader) ([]byte, error) {
	key, err := d.keyBytes()
	if err != nil {
		return nil, err
	}
	return sealSmall(key, label, plaintext, rand)
}

// OpenSmall is like ObjectKey.OpenSmall, but uses the data key of a part.
func (d *DataKey) OpenSmall(label string, sealed []byte) ([]byte, error) {
	key, err := d.keyBytes()
	if err != nil {
		return nil, err
	}
	return openSmall(key, label, sealed)
}

func sealSmall(key []byte, label string, plaintext []byte, rand io.Reader) ([]byte, error) {
	if len(plaintext) > MaxSmallSize {
		return nil, fmt.Errorf("seal: value of %d bytes exceeds the SealSmall limit of %d", len(plaintext), MaxSmallSize)
	}
	aead, nonceKey, err := deriveSmallKeys(key, label)
	if err != nil {
		return nil, err
	}
	var random [nonceSize]byte
	if _, err := io.ReadFull(rand, random[:]); err != nil {
		return nil, fmt.Errorf("seal: read random bytes: %w", err)
	}
	// Derive the nonce from the plaintext as well as from random bytes. The same key encrypts
	// several values, so different plaintexts must get different nonces even if the random source
	// repeats its output.
	mac := hmac.New(sha256.New, nonceKey)
	mac.Write(random[:])
	mac.Write(plaintext)
	nonce := mac.Sum(nil)[:nonceSize]
	out := make([]byte, 1+nonceSize, 1+nonceSize+len(plaintext)+Overhead)
	out[0] = FormatVersion
	copy(out[1:], nonce)
	return aead.Seal(out, nonce, plaintext, []byte{FormatVersion}), nil
}

func openSmall(key []byte, label string, sealed []byte) ([]byte, error) {
	if len(sealed) > 0 && sealed[0] != FormatVersion {
		return nil, fmt.Errorf("%w: sealed value version %d", ErrFormat, sealed[0])
	}
	if len(sealed) < 1+nonceSize+Overhead || len(sealed) > 1+nonceSize+MaxSmallSize+Overhead {
		return nil, kind.New(kind.Corrupt, "seal: sealed value has invalid length %d", len(sealed))
	}
	aead, _, err := deriveSmallKeys(key, label)
	if err != nil {
		return nil, err
	}
	plain, err := aead.Open(nil, sealed[1:1+nonceSize], sealed[1+nonceSize:], sealed[:1])
	if err != nil {
		return nil, kind.New(kind.Corrupt, "seal: sealed value %q is corrupt", label)
	}
	return plain, nil
}

// deriveSmallKeys returns the AEAD for the given label, and the HMAC key that is used to generate
// nonces for that AEAD.
func deriveSmallKeys(key []byte, label string) (cipher.AEAD, []byte, error) {
	okm, err := hkdfExpand(key, hkdfInfo(domainSmall, []byte(label)), 2*KeySize)
	if err != nil {
		return nil, nil, err
	}
	aead, err := newGCM(okm[:KeySize])
	clear(okm[:KeySize])
	return aead, okm[KeySize:], err
}

// deriveAEAD derives an AEAD for the given info string from a uniformly random key.
func deriveAEAD(key []byte, info string) (cipher.AEAD, error) {
	okm, err := hkdfExpand(key, info, KeySize)
	if err != nil {
		return nil, err
	}
	defer clear(okm)
	return newGCM(okm)
}
