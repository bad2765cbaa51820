package minioadmin

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/chacha20poly1305"
)

// Format of an encrypted body:
//
//	salt 32 | cipher 1 | nonce 8 | chunks of 16 KiB, each with a tag of 16 bytes; the last one may be shorter, or empty
//
// The key is derived from the secret key and the salt. A chunk's nonce is the header nonce followed
// by the chunk number, a little-endian uint32 that starts at 1. Its additional data is one flag
// byte (0x80 for the last chunk, otherwise 0) followed by the tag of an empty message sealed as
// chunk 0.
const (
	saltLen   = 32
	nonceLen  = 8
	headerLen = saltLen + 1 + nonceLen
	chunkLen  = 16 << 10
	tagLen    = 16
	lastChunk = 0x80

	argonAES    = 0
	argonChaCha = 1
	pbkdf2AES   = 2

	// Key derivation parameters, which must match the client's.
	argonTime, argonMemory, argonThreads = 1, 64 << 10, 4 // memory is in KiB
	pbkdf2Rounds                         = 8192
)

var errDecrypt = errors.New("cannot decrypt request body: check the client's secret key")

// deriveCipher derives a key from secret and salt, and returns a cipher that uses it. The algorithm
// byte selects the key derivation function and the cipher.
func deriveCipher(algorithm byte, secret string, salt []byte) (cipher.AEAD, error) {
	switch algorithm {
	case argonAES, argonChaCha:
		key := argon2.IDKey([]byte(secret), salt, argonTime, argonMemory, argonThreads, 32)
		if algorithm == argonChaCha {
			return chacha20poly1305.New(key)
		}
		return newGCM(key)
	case pbkdf2AES:
		key, err := pbkdf2.Key(sha256.New, secret, salt, pbkdf2Rounds, 32)
		if err != nil {
			return nil, fmt.Errorf("minioadmin: deriving key: %w", err)
		}
		return newGCM(key)
	}
	return nil, errDecrypt
}

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("minioadmin: %w", err)
	}
	return cipher.NewGCM(block)
}

// chunkCipher holds the state for encrypting or decrypting the chunks of a body in sequence.
type chunkCipher struct {
	aead           cipher.AEAD
	nonce          []byte
	additionalData []byte
	n              uint32
}

func newChunkCipher(aead cipher.AEAD, nonce []byte) *chunkCipher {
	c := &chunkCipher{aead: aead, nonce: append(append([]byte(nil), nonce...), 0, 0, 0, 0)}
	c.additionalData = aead.Seal([]byte{0}, c.nonce, nil, nil)
	return c
}

// advance updates the nonce and additional data for the next chunk.
func (c *chunkCipher) advance(isLast bool) {
	c.n++
	binary.LittleEndian.PutUint32(c.nonce[nonceLen:], c.n)
	if isLast {
		c.additionalData[0] = lastChunk
	}
}

// openBody decrypts and authenticates a body.
func openBody(secret string, body []byte) ([]byte, error) {
	if len(body) < headerLen+tagLen {
		return nil, errDecrypt
	}
	aead, err := deriveCipher(body[saltLen], secret, body[:saltLen])
	if err != nil {
		return nil, err
	}
	c, rest := newChunkCipher(aead, body[saltLen+1:headerLen]), body[headerLen:]
	var plain []byte
	for {
		n := min(len(rest), chunkLen+tagLen)
		c.advance(n == len(rest))
		if plain, err = c.aead.Open(plain, c.nonce, rest[:n], c.additionalData); err != nil {
			return nil, errDecrypt
		}
		if rest = rest[n:]; len(rest) == 0 {
			return plain, nil
		}
	}
}

// sealBody encrypts a body. The algorithm byte selects the key derivation function and the cipher.
func sealBody(algorithm byte, secret string, plaintext []byte, rand io.Reader) ([]byte, error) {
	out := make([]byte, headerLen, headerLen+len(plaintext)+(len(plaintext)/chunkLen+1)*tagLen)
	if _, err := io.ReadFull(rand, out); err != nil {
		return nil, fmt.Errorf("minioadmin: reading random bytes: %w", err)
	}
	out[saltLen] = algorithm
	aead, err := deriveCipher(algorithm, secret, out[:saltLen])
	if err != nil {
		return nil, err
	}
	c := newChunkCipher(aead, out[saltLen+1:headerLen])
	for {
		n := min(len(plaintext), chunkLen)
		c.advance(n == len(plaintext))
		out = c.aead.Seal(out, c.nonce, plaintext[:n], c.additionalData)
		if plaintext = plaintext[n:]; len(plaintext) == 0 {
			return out, nil
		}
	}
}
