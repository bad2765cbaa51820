package seal

import (
	"errors"
	"fmt"
	"io"
)

// ErrSourceTooLong is returned when a source has more bytes than its declared size.
var ErrSourceTooLong = errors.New("seal: source is longer than its declared size")

// maxEmptyReads is the number of consecutive empty reads after which a source is considered broken.
const maxEmptyReads = 100

// sealReader encrypts a source as it is read.
type sealReader struct {
	c       *chunkCipher
	src     io.Reader
	next    int64  // index of the next chunk to seal
	staging []byte // allocated on the first read that is smaller than a chunk
	pending []byte // ciphertext in staging that has not been returned yet
	err     error
}

// NewSealReader returns a reader that encrypts size bytes from src, producing SealedLen(size) bytes
// of ciphertext. If the buffer passed to Read can hold whole chunks, the plaintext is read directly
// into that buffer and encrypted in place. The data key must not have been used before (see
// DataKey).
//
// The final chunk is encrypted only after src returns io.EOF. Read returns io.ErrUnexpectedEOF if
// src is too short, and ErrSourceTooLong if src is too long. It also returns any error from src.
// After any of these errors, the stream is incomplete.
func NewSealReader(k *DataKey, streamID [16]byte, src io.Reader, size int64) io.Reader {
	c, err := newChunkCipher(k, streamID, size)
	if err == nil {
		err = k.markUsed(streamID)
	}
	return &sealReader{c: c, src: src, err: err}
}

func (r *sealReader) Read(p []byte) (int, error) {
	n := 0
	for n < len(p) {
		if len(r.pending) > 0 {
			m := copy(p[n:], r.pending)
			r.pending = r.pending[m:]
			n += m
			continue
		}
		if r.err == nil && r.next > r.c.last {
			r.err = io.EOF
		}
		if r.err != nil {
			break
		}
		free := p[n:]
		want := r.c.plainLen(r.next) + Overhead
		if len(free) < want {
			if n > 0 {
				break // the next Read may have space for a whole chunk
			}
			r.stageChunk(want)
			continue
		}
		if r.err = r.sealNext(free[:want]); r.err == nil {
			n += want
		}
	}
	if n > 0 || len(p) == 0 {
		return n, nil
	}
	return 0, r.err
}

// stageChunk seals the next chunk into the staging buffer.
func (r *sealReader) stageChunk(sealedLen int) {
	if r.staging == nil {
		r.staging = make([]byte, sealedLen) // later chunks are never larger
	}
	if r.err = r.sealNext(r.staging[:sealedLen]); r.err == nil {
		r.pending = r.staging[:sealedLen]
	}
}

// sealNext reads the next chunk into buf and seals it. On error it clears buf, so that no plaintext
// remains in a buffer that may be written to disk.
func (r *sealReader) sealNext(buf []byte) error {
	plain := buf[:len(buf)-Overhead]
	got, err := io.ReadFull(r.src, plain)
	if err == nil && r.next == r.c.last {
		err = r.expectEOF()
	} else if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		clear(plain[:got])
		return fmt.Errorf("seal: read source: %w", err)
	}
	r.c.seal(r.next, buf)
	r.next++
	return nil
}

// expectEOF checks that the source has no more data. A source that verifies a signature or checksum
// reports any mismatch during this final read.
func (r *sealReader) expectEOF() error {
	var one [1]byte
	for range maxEmptyReads {
		n, err := r.src.Read(one[:])
		switch {
		case n > 0:
			return ErrSourceTooLong
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
	return io.ErrNoProgress
}
