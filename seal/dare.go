package seal

import (
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"strings"

	"golang.org/x/crypto/chacha20poly1305"

	"holdfast/internal/kind"
)

// Parameters of DARE 2.0, the stream format of MinIO.
const (
	dareVersion    = 0x20
	dareChaCha     = 1 // the other cipher, 0, is AES-256-GCM
	dareHeaderSize = 4 + nonceSize
	dareFinal      = 0x80 // set in the first byte of the nonce in the last package

	minioSealedKeySize = dareHeaderSize + KeySize + Overhead
)

// dareParams holds the values that all package headers of a stream share.
type dareParams struct {
	cipher byte
	nonce  [nonceSize]byte // without dareFinal
}

// parseDAREHeader returns the parameters in the header at the start of b. It reports whether the
// header is valid for the first package of a stream with size bytes of plaintext.
func parseDAREHeader(b []byte, size int64) (dareParams, bool) {
	p := dareParams{cipher: b[1], nonce: [nonceSize]byte(b[4:])}
	p.nonce[0] &^= dareFinal
	return p, p.cipher <= dareChaCha && p.header(0, size) == [dareHeaderSize]byte(b)
}

// header returns the header of package n in a stream with size bytes of plaintext.
func (p dareParams) header(n, size int64) [dareHeaderSize]byte {
	h := [dareHeaderSize]byte{dareVersion, p.cipher}
	binary.LittleEndian.PutUint16(h[2:], uint16(min(size-n*ChunkSize, ChunkSize)-1))
	copy(h[4:], p.nonce[:])
	if n == lastChunk(size) {
		h[4] |= dareFinal
	}
	return h
}

func (p dareParams) newAEAD(key []byte) (cipher.AEAD, error) {
	if p.cipher == dareChaCha {
		return chacha20poly1305.New(key)
	}
	return newGCM(key)
}

// UnsealMinIOKey decrypts the object key of an SSE-C object that MinIO stored under the given
// bucket and name. The caller must clear the result. MinIO stores no key commitment, so a wrong
// key, a wrong name and a modified sealed key all result in kind.SSECWrongKey.
func UnsealMinIOKey(key *CustomerKey, iv, sealedKey []byte, bucket, name string) (object [KeySize]byte, err error) {
	params, err := parseMinIOKey(iv, sealedKey)
	if err != nil {
		return object, err
	}
	s, err := key.material()
	if err != nil {
		return object, err
	}
	wrappingKey := hmacSHA256(s.b[:], string(iv)+"SSE-CDAREv2-HMAC-SHA256"+bucket+"/"+strings.TrimSuffix(name, "/"))
	defer clear(wrappingKey)
	aead, err := params.newAEAD(wrappingKey)
	if err != nil {
		return object, err
	}
	if _, err := aead.Open(object[:0], sealedKey[4:dareHeaderSize], sealedKey[dareHeaderSize:], sealedKey[:4]); err != nil {
		return [KeySize]byte{}, ErrWrongKey()
	}
	return object, nil
}

// parseMinIOKey checks the form of a sealed key, which is a DARE stream of one package.
func parseMinIOKey(iv, sealedKey []byte) (dareParams, error) {
	if len(iv) != saltSize || len(sealedKey) != minioSealedKeySize {
		return dareParams{}, kind.New(kind.Corrupt, "seal: MinIO key has invalid field lengths: IV %d, sealed key %d", len(iv), len(sealedKey))
	}
	params, ok := parseDAREHeader(sealedKey, KeySize)
	if !ok {
		return params, kind.New(kind.Corrupt, "seal: MinIO sealed key has an invalid header")
	}
	return params, nil
}

func hmacSHA256(key []byte, message string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(message))
	return mac.Sum(nil)
}
