package kms

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"holdfast/seal"
)

const (
	domainMaster  = "holdfast/kms-master-key/v1" // wraps a master key under the wrapping key
	domainDataKey = "holdfast/kms-data-key/v1"   // wraps a data key under a master key
	purposeMaster = "kms/master-keys/v1"         // derives the wrapping key from the root key

	saltSize    = 32
	nonceSize   = 12
	tagSize     = 16
	wrappedSize = saltSize + seal.KeySize + tagSize
	blobSize    = 1 + 4 + wrappedSize
)

// errAuthFailed carries no details, because the cause of an authentication failure cannot be
// determined.
var errAuthFailed = errors.New("kms: wrapped key failed authentication")

// wrapParams holds the values that a wrapped key is bound to.
type wrapParams struct {
	domain  string
	name    string // master key name
	version uint32
	aad     []byte
}

// wrap encrypts a 32-byte key under parent and returns the concatenated salt, ciphertext and tag.
// Each call derives a separate encryption key and nonce. The salt depends on the key being wrapped,
// so different keys get different salts even if the random source repeats its output.
func (w wrapParams) wrap(parent *seal.KMSKey, key []byte, rand io.Reader) ([]byte, error) {
	var random [saltSize]byte
	if _, err := io.ReadFull(rand, random[:]); err != nil {
		return nil, fmt.Errorf("kms: read random bytes: %w", err)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(random[:])
	mac.Write(w.aad)
	salt := mac.Sum(nil)
	aead, nonce, err := w.deriveAEAD(parent, salt)
	if err != nil {
		return nil, err
	}
	out := make([]byte, saltSize, wrappedSize)
	copy(out, salt)
	return aead.Seal(out, nonce, key, w.aad), nil
}

// unwrap decrypts a key that was wrapped with the same parameters. It returns errAuthFailed if
// authentication fails.
func (w wrapParams) unwrap(parent *seal.KMSKey, wrapped []byte) (*seal.KMSKey, error) {
	if len(wrapped) != wrappedSize {
		return nil, errAuthFailed
	}
	aead, nonce, err := w.deriveAEAD(parent, wrapped[:saltSize])
	if err != nil {
		return nil, err
	}
	key, err := aead.Open(nil, nonce, wrapped[saltSize:], w.aad)
	if err != nil {
		return nil, errAuthFailed
	}
	return seal.NewKMSKey(key)
}

func (w wrapParams) deriveAEAD(parent *seal.KMSKey, salt []byte) (cipher.AEAD, []byte, error) {
	version := binary.BigEndian.AppendUint32(nil, w.version)
	okm, err := parent.Derive(salt, seal.KeySize+nonceSize, w.domain, []byte(w.name), version)
	if err != nil {
		return nil, nil, err
	}
	defer clear(okm[:seal.KeySize])
	block, err := aes.NewCipher(okm[:seal.KeySize])
	if err != nil {
		return nil, nil, fmt.Errorf("kms: %w", err)
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, nil, fmt.Errorf("kms: %w", err)
	}
	return aead, okm[seal.KeySize:], nil
}

// newDataKey generates a data key and wraps it under one version of a master key.
func newDataKey(master *seal.KMSKey, name string, version uint32, encContext seal.Context, rand io.Reader) (DataKey, error) {
	key := make([]byte, seal.KeySize)
	if _, err := io.ReadFull(rand, key); err != nil {
		return DataKey{}, fmt.Errorf("kms: read random bytes: %w", err)
	}
	wrapped, err := wrapParams{domainDataKey, name, version, encContext.Canonical()}.wrap(master, key, rand)
	if err != nil {
		clear(key)
		return DataKey{}, err
	}
	blob := binary.BigEndian.AppendUint32(append(make([]byte, 0, blobSize), FormatBuiltin), version)
	k, err := seal.NewKMSKey(key)
	return DataKey{Key: k, Blob: append(blob, wrapped...)}, err
}

// parseBlob splits a blob from the built-in KMS into the master key version and the wrapped key.
func parseBlob(blob []byte) (version uint32, wrapped []byte, err error) {
	if len(blob) != blobSize || blob[0] != FormatBuiltin {
		return 0, nil, errAuthFailed
	}
	return binary.BigEndian.Uint32(blob[1:5]), blob[5:], nil
}
