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
)

// box encrypts secret keys and session tokens. Each purpose has its own key, derived from the
// cluster secret. The sealed format is:
//
//	version 1 | salt 32 | AES-256-GCM ciphertext and tag
//
// The AES key and nonce of each message are derived from the box's key and the random salt with
// HKDF-SHA256, so nonces do not repeat regardless of the number of messages.
type box struct {
	key  []byte
	rand io.Reader
}

const (
	boxVersion  = 1
	boxSalt     = 32
	boxOverhead = 1 + boxSalt + 16
)

var errDecrypt = errors.New("access: decryption failed")

// Format implements fmt.Formatter. It redacts the key for all verbs.
func (b box) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "REDACTED") }

func (b box) deriveCipher(salt []byte) (cipher.AEAD, []byte, error) {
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

func (b box) seal(plaintext []byte, additionalData string) ([]byte, error) {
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

func (b box) open(sealed []byte, additionalData string) ([]byte, error) {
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
func (b box) secretMAC(secret []byte) []byte {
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
