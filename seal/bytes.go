package seal

import (
	"holdfast/internal/buffer"
	"holdfast/internal/kind"
)

// SealBytes encrypts plaintext as a complete stream in one call, without modifying plaintext. It is
// meant for small objects that are stored inline in the manifest. The data key must not have been
// used before (see DataKey).
func SealBytes(k *DataKey, streamID [16]byte, plaintext []byte) ([]byte, error) {
	size := int64(len(plaintext))
	c, err := newChunkCipher(k, streamID, size)
	if err != nil {
		return nil, err
	}
	if err := k.markUsed(streamID); err != nil {
		return nil, err
	}
	out := make([]byte, SealedLen(size))
	for n, rest := int64(0), out; n <= c.last; n++ {
		m := copy(rest[:c.plainLen(n)], plaintext)
		c.seal(n, rest[:m+Overhead])
		plaintext, rest = plaintext[m:], rest[m+Overhead:]
	}
	return out, nil
}

// OpenBytes decrypts a stream produced by SealBytes or NewSealReader. If any chunk fails
// authentication, it returns a kind.Corrupt error and no plaintext. ciphertext is not modified.
func OpenBytes(k *DataKey, streamID [16]byte, ciphertext []byte) ([]byte, error) {
	size, err := PlainLen(int64(len(ciphertext)))
	if err != nil {
		return nil, err
	}
	c, err := newChunkCipher(k, streamID, size)
	if err != nil {
		return nil, err
	}
	out := make([]byte, 0, size)
	for n := int64(0); n <= c.last; n++ {
		want := c.plainLen(n) + Overhead
		buffer.RaceRead(ciphertext[:want])
		if out, err = c.appendPlaintext(out, n, ciphertext[:want]); err != nil {
			return nil, kind.New(kind.Corrupt, "seal: chunk %d failed authentication", n)
		}
		ciphertext = ciphertext[want:]
	}
	return out, nil
}
