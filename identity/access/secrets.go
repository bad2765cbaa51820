package access

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"holdfast/internal/secret"
)

// Box encrypts secret keys and session tokens. Each purpose has its own key, derived from the
// cluster secret. The sealed format is:
//
//	version 1 | salt 32 | AES-256-GCM ciphertext and tag
//
// The AES key and nonce of each message are derived from the box's key and the random salt with
// HKDF-SHA256, so nonces do not repeat regardless of the number of messages.
type Box struct {
	key  []byte
	rand io.Reader
}

const (
	boxVersion  = 1
	boxSalt     = 32
	boxOverhead = 1 + boxSalt + 16
)

// NewBox returns a Box whose key is derived from the cluster's root key for the given purpose.
func NewBox(rootKey secret.Cluster, purpose string, rand io.Reader) (Box, error) {
	key, err := rootKey.Derive(purpose, 32)
	if err != nil {
		return Box{}, fmt.Errorf("access: %w", err)
	}
	return Box{key: key, rand: rand}, nil
}

var errDecrypt = errors.New("access: decryption failed")

// Format implements fmt.Formatter. It redacts the key for all verbs.
func (b Box) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "REDACTED") }

func (b Box) deriveCipher(salt []byte) (cipher.AEAD, []byte, error) {
	out, err := hkdf.Key(sha256.New, b.key, salt, "holdfast/access/v1", 32+12)
	if err != nil {
		return nil, nil, fmt.Errorf("access: derive key: %w", err)
	}
	c, err := aes.NewCipher(out[:32])
	if err != nil {
		return nil, nil, fmt.Errorf("access: create cipher: %w", err)
	}
	g, err := cipher.NewGCM(c)
	return g, out[32:], err
}

// Seal encrypts a secret. Open must be called with the same additional data.
func (b Box) Seal(plaintext []byte, additionalData string) ([]byte, error) {
	out := make([]byte, 1+boxSalt, boxOverhead+len(plaintext))
	out[0] = boxVersion
	if _, err := io.ReadFull(b.rand, out[1:]); err != nil {
		return nil, fmt.Errorf("access: read random bytes: %w", err)
	}
	g, nonce, err := b.deriveCipher(out[1:])
	if err != nil {
		return nil, err
	}
	return g.Seal(out, nonce, plaintext, []byte(additionalData)), nil
}

// Open decrypts the result of Seal.
func (b Box) Open(sealed []byte, additionalData string) ([]byte, error) {
	if len(sealed) < boxOverhead || sealed[0] != boxVersion {
		return nil, errDecrypt
	}
	g, nonce, err := b.deriveCipher(sealed[1 : 1+boxSalt])
	if err != nil {
		return nil, err
	}
	plain, err := g.Open(nil, nonce, sealed[1+boxSalt:], []byte(additionalData))
	if err != nil {
		return nil, errDecrypt
	}
	return plain, nil
}

// secretMAC returns an HMAC of secret, which callers compare to detect that the secret has changed.
// The HMAC reveals nothing about the secret to anyone who lacks the box's key.
func (b Box) secretMAC(secret []byte) []byte {
	h := hmac.New(sha256.New, b.key)
	h.Write(secret)
	return h.Sum(nil)
}

const (
	idAlphabet     = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"                                 // 5 bits per character
	secretAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/" // 6 bits per character

	prefixUserKey = "AKIA"
	prefixSession = "ASIA"
	prefixUser    = "AIDA"
	prefixGroup   = "AGPA"
	prefixRole    = "AROA"
	prefixPolicy  = "ANPA"

	idLen        = 16 // 80 bits
	secretKeyLen = 40 // 240 bits
)

// randomString returns prefix followed by n random characters from alphabet. The length of alphabet
// must divide 256, to avoid bias.
func randomString(rand io.Reader, prefix, alphabet string, n int) (string, error) {
	b := make([]byte, n)
	if _, err := io.ReadFull(rand, b); err != nil {
		return "", fmt.Errorf("access: read random bytes: %w", err)
	}
	for i := range b {
		b[i] = alphabet[int(b[i])%len(alphabet)]
	}
	return prefix + string(b), nil
}

// newCredentials generates an access key ID with the given prefix, and its secret key.
func newCredentials(rand io.Reader, prefix string) (accessKey, secretKey string, err error) {
	if accessKey, err = randomString(rand, prefix, idAlphabet, idLen); err == nil {
		secretKey, err = randomString(rand, "", secretAlphabet, secretKeyLen)
	}
	return accessKey, secretKey, err
}
