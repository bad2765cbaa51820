package seal

import (
	"crypto/cipher"
	"encoding/binary"
	"fmt"

	"holdfast/internal/buffer"
	"holdfast/internal/kind"
)

// Stream format parameters.
const (
	// FormatVersion is included in the additional data of every chunk, and is the first byte of
	// every wrapped data key.
	FormatVersion = 1
	// ChunkSize is the plaintext size in bytes of every chunk except the last.
	ChunkSize = 65536
	// Overhead is the size in bytes of the authentication tag added to each chunk.
	Overhead = 16
	// SealedChunkSize is the stored size in bytes of a full chunk.
	SealedChunkSize = ChunkSize + Overhead
	// MaxStreamSize is the maximum plaintext size of a stream in bytes. It equals the maximum size
	// of an S3 object. A stream of this size has about 80 million chunks, far below the chunk
	// counter's limit of 2^88.
	MaxStreamSize = 5 << 40
)

const domainStream = "holdfast/stream/v1"

// lastChunk returns the index of the final chunk of a stream with size bytes of plaintext. An empty
// stream has one empty chunk; otherwise the final chunk holds 1 to ChunkSize bytes.
func lastChunk(size int64) int64 {
	if size == 0 {
		return 0
	}
	return (size - 1) / ChunkSize
}

// SealedLen returns the ciphertext length for n bytes of plaintext.
func SealedLen(n int64) int64 { return n + (lastChunk(n)+1)*Overhead }

// PlainLen returns the plaintext length for n bytes of ciphertext, or an error if n is not a valid
// ciphertext length.
func PlainLen(n int64) (int64, error) {
	if n >= Overhead && n <= SealedLen(MaxStreamSize) {
		chunks := (n + SealedChunkSize - 1) / SealedChunkSize
		if plain := n - chunks*Overhead; plain >= 0 && SealedLen(plain) == n {
			return plain, nil
		}
	}
	return 0, kind.New(kind.Corrupt, "seal: invalid ciphertext length %d", n)
}

// isValidRange reports whether [off, off+n) lies within a stream of size bytes.
func isValidRange(off, n, size int64) bool {
	return off >= 0 && n >= 0 && size >= 0 && size <= MaxStreamSize && off <= size && n <= size-off
}

// Locate finds the ciphertext for the plaintext range [off, off+n). size is the plaintext length of
// the stream. Locate returns the offset and length of the ciphertext, the index of the first chunk,
// and the number of plaintext bytes to skip in that chunk.
//
// The range must lie within the stream. An empty range normally needs no ciphertext. The exception
// is an empty stream, whose only chunk must still be authenticated.
func Locate(off, n, size int64) (cipherOff, cipherLen, firstChunk, skip int64) {
	if !isValidRange(off, n, size) || (n == 0 && size > 0) {
		return 0, 0, 0, 0
	}
	firstChunk = off / ChunkSize
	final := lastChunk(off + n)
	cipherOff = firstChunk * SealedChunkSize
	end := (final + 1) * SealedChunkSize
	if final == lastChunk(size) {
		end = SealedLen(size)
	}
	return cipherOff, end - cipherOff, firstChunk, off - firstChunk*ChunkSize
}

// chunkCipher seals and opens the chunks of one stream in place, without allocating.
type chunkCipher struct {
	aead  cipher.AEAD
	dare  *minioStream    // set if MinIO encrypted the stream, which then can only be opened
	nonce [nonceSize]byte // 11-byte counter | 1 if final
	aad   [1 + 16]byte    // format version | stream
	last  int64           // index of the final chunk
	tail  int             // plaintext size of the final chunk
}

// newChunkCipher returns the cipher for a stream with size bytes of plaintext. The chunk key is
// derived from both the data key and the stream ID. As a result, no (key, nonce) pair would repeat
// even if one data key were used for two streams. The stream ID is also included in the additional
// data.
func newChunkCipher(k *DataKey, streamID [16]byte, size int64) (*chunkCipher, error) {
	if size < 0 || size > MaxStreamSize {
		return nil, fmt.Errorf("seal: invalid stream size %d", size)
	}
	key, err := k.keyBytes()
	if err != nil {
		return nil, err
	}
	c := &chunkCipher{dare: (*k.p).dare, last: lastChunk(size)}
	if c.dare == nil {
		c.aead, err = deriveAEAD(key, hkdfInfo(domainStream, streamID[:]))
	} else if err = c.dare.checkSize(size); err == nil {
		c.aead, err = c.dare.newAEAD(key)
	}
	if err != nil {
		return nil, err
	}
	c.tail = int(size - c.last*ChunkSize)
	c.aad[0] = FormatVersion
	copy(c.aad[1:], streamID[:])
	return c, nil
}

// plainLen returns the plaintext size of chunk n.
func (c *chunkCipher) plainLen(n int64) int {
	if n == c.last {
		return c.tail
	}
	return ChunkSize
}

func (c *chunkCipher) setNonce(n int64) {
	binary.BigEndian.PutUint64(c.nonce[3:11], uint64(n))
	c.nonce[11] = 0
	if n == c.last {
		c.nonce[11] = 1
	}
}

// seal encrypts chunk n in place. p holds the plaintext followed by Overhead bytes of space for the
// tag.
func (c *chunkCipher) seal(n int64, p []byte) {
	c.setNonce(n)
	buffer.RaceWrite(p)
	c.aead.Seal(p[:0], c.nonce[:], p[:len(p)-Overhead], c.aad[:])
}

// open decrypts chunk n in place. If authentication fails, it clears p and returns an error.
func (c *chunkCipher) open(n int64, p []byte) ([]byte, error) {
	buffer.RaceWrite(p)
	plain, err := c.appendPlaintext(p[:0], n, p)
	if err != nil {
		clear(p)
		return nil, kind.New(kind.Corrupt, "seal: chunk %d failed authentication", n)
	}
	return plain, nil
}

// appendPlaintext authenticates chunk n, and appends its plaintext to dst.
func (c *chunkCipher) appendPlaintext(dst []byte, n int64, chunk []byte) ([]byte, error) {
	switch {
	case c.dare == nil:
		c.setNonce(n)
		return c.aead.Open(dst, c.nonce[:], chunk, c.aad[:])
	case c.dare.size == 0: // only the tag of the part record authenticates an empty stream
		return dst, checkEmptyMinIOChunk(chunk)
	}
	h := c.dare.header(n, c.dare.size)
	binary.LittleEndian.PutUint32(h[12:], binary.LittleEndian.Uint32(h[12:])^uint32(n))
	copy(c.aad[:], h[:4])
	copy(c.nonce[:], h[4:])
	return c.aead.Open(dst, c.nonce[:], chunk, c.aad[:4])
}
