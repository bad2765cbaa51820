package seal

import (
	"fmt"
	"io"

	"holdfast/internal/kind"
)

// Opener decrypts a range of a stream and writes the plaintext. The caller must supply the
// ciphertext range that Locate returns, in order, but may split it into pieces of any size. Opener
// authenticates each chunk before it writes any part of it. This also verifies the position of the
// chunk and whether it is the last one.
type Opener struct {
	c         *chunkCipher
	out       io.Writer
	next      int64 // index of the next chunk
	end       int64 // index after the last chunk of the range
	skip      int   // plaintext bytes to skip in the next chunk
	remaining int64 // plaintext bytes of the range not yet written
	staging   []byte
	staged    int // bytes of the next chunk in staging
	err       error
}

// NewOpener returns an Opener for the range [off, off+n) of a stream whose plaintext is size bytes
// long. The Opener writes the plaintext to out, at most ChunkSize bytes at a time. If the key or
// the range is invalid, Write and Close return an error.
func NewOpener(k *DataKey, streamID [16]byte, size, off, n int64, out io.Writer) *Opener {
	o := &Opener{out: out, remaining: n}
	if !isValidRange(off, n, size) {
		o.err = fmt.Errorf("seal: invalid range (offset %d, length %d) for a stream of %d bytes", off, n, size)
		return o
	}
	if o.c, o.err = newChunkCipher(k, streamID, size); o.err != nil {
		return o
	}
	_, length, first, skip := Locate(off, n, size)
	o.next, o.end, o.skip = first, first, int(skip)
	if length > 0 {
		o.end = lastChunk(off+n) + 1
	}
	return o
}

// Write consumes the next piece of ciphertext. It modifies b, because whole chunks are decrypted in
// place. It does not retain b. After an error, all later calls return the same error.
func (o *Opener) Write(b []byte) error {
	for len(b) > 0 && o.err == nil {
		if o.next >= o.end {
			o.err = kind.New(kind.Corrupt, "seal: ciphertext is longer than the requested range")
			break
		}
		want := o.c.plainLen(o.next) + Overhead
		if o.staged == 0 && len(b) >= want {
			o.openNextChunk(b[:want])
			b = b[want:]
			continue
		}
		if o.staging == nil {
			o.staging = make([]byte, want) // later chunks are never larger
		}
		n := copy(o.staging[o.staged:want], b)
		o.staged += n
		b = b[n:]
		if o.staged == want {
			o.staged = 0
			o.openNextChunk(o.staging[:want])
		}
	}
	return o.err
}

// openNextChunk decrypts the next chunk and writes the part of it that lies within the range.
func (o *Opener) openNextChunk(chunk []byte) {
	plain, err := o.c.open(o.next, chunk)
	if err != nil {
		o.err = err
		return
	}
	o.next++
	plain = plain[o.skip:]
	o.skip = 0
	plain = plain[:min(int64(len(plain)), o.remaining)]
	o.remaining -= int64(len(plain))
	if len(plain) == 0 {
		return
	}
	n, err := o.out.Write(plain)
	if err == nil && n < len(plain) {
		err = io.ErrShortWrite
	}
	if err != nil {
		o.err = fmt.Errorf("seal: write plaintext: %w", err)
	}
}

// Close returns an error unless the whole range has been written.
func (o *Opener) Close() error {
	if o.err == nil && o.next < o.end {
		o.err = kind.New(kind.Corrupt, "seal: ciphertext is truncated at chunk %d", o.next)
	}
	return o.err
}
