package seal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"

	"holdfast/internal/kind"
)

const darePackageSize = dareHeaderSize + SealedChunkSize

// emptyMinIOChunk is stored for an empty DARE stream, which has no package, so that SealedLen
// applies to all parts.
const emptyMinIOChunk = "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"

// MinIOReader converts a DARE stream to the chunk layout of this package by removing its package
// headers. It needs no key. It returns kind.Corrupt for any header that could not be restored from
// the part record, and therefore also for plaintext that MinIO has labeled as encrypted.
type MinIOReader struct {
	src       io.Reader
	stream    minioStream
	next      int64 // index of the next package
	remaining int   // unread bytes of the current chunk
	err       error
}

// NewMinIOReader returns a reader for the DARE stream in src, which has the given length including
// its headers. Set partKey if MinIO derived the stream's key from the part number.
func NewMinIOReader(src io.Reader, length int64, partKey bool) (*MinIOReader, error) {
	r := &MinIOReader{src: src, stream: minioStream{partKey: partKey}}
	if length == 0 {
		r.src, r.next, r.remaining = io.MultiReader(bytes.NewBufferString(emptyMinIOChunk), src), 1, Overhead
		return r, nil
	}
	packages := (length-1)/darePackageSize + 1
	size := length - packages*(dareHeaderSize+Overhead)
	if size <= 0 || size > MaxStreamSize || lastChunk(size)+1 != packages {
		return nil, kind.New(kind.Corrupt, "seal: invalid length %d for data that MinIO encrypted", length)
	}
	r.stream.size = size
	return r, nil
}

// Size returns the length of the plaintext. The reader returns SealedLen(Size()) bytes.
func (r *MinIOReader) Size() int64 { return r.stream.size }

// Record returns the part record to pass to PartBinder.Bind. Call it after reading the stream.
func (r *MinIOReader) Record() []byte { return r.stream.encode() }

// Read implements io.Reader. It returns io.EOF only if the source has ended without an error.
func (r *MinIOReader) Read(p []byte) (n int, _ error) {
	if r.err == nil && r.remaining == 0 {
		r.err = r.readHeader()
	}
	if r.err == nil {
		n = min(len(p), r.remaining)
		r.remaining -= n
		r.err = readExactly(r.src, p[:n])
	}
	if r.err != nil {
		return 0, r.err
	}
	return n, nil
}

func (r *MinIOReader) readHeader() error {
	s := &r.stream
	if r.next > lastChunk(s.size) {
		return cmp.Or(expectEnd(r.src), io.EOF)
	}
	var h [dareHeaderSize]byte
	if err := readExactly(r.src, h[:]); err != nil {
		return err
	}
	valid := h == s.header(r.next, s.size)
	if r.next == 0 {
		s.dareParams, valid = parseDAREHeader(h[:], s.size)
	}
	if !valid { // the message omits the header, which may be plaintext
		return kind.New(kind.Corrupt, "seal: package %d has an invalid header: the data is corrupt, or MinIO did not encrypt it", r.next)
	}
	r.remaining = s.chunkLen(r.next)
	r.next++
	return nil
}

// chunkLen returns the stored length of chunk n.
func (s *minioStream) chunkLen(n int64) int {
	return int(min(s.size-n*ChunkSize, ChunkSize)) + Overhead
}

// restoreHeaders reverses the conversion of MinIOReader.
func (s *minioStream) restoreHeaders(w io.Writer, stored io.Reader) error {
	buf := make([]byte, dareHeaderSize+s.chunkLen(0))
	for n := range lastChunk(s.size) + 1 {
		b := buf[:dareHeaderSize+s.chunkLen(n)]
		err := readExactly(stored, b[dareHeaderSize:])
		switch {
		case err != nil:
		case s.size == 0:
			err = checkEmptyMinIOChunk(b[dareHeaderSize:])
		default:
			*(*[dareHeaderSize]byte)(b) = s.header(n, s.size)
			_, err = w.Write(b)
		}
		if err != nil {
			return fmt.Errorf("seal: restore package %d: %w", n, err)
		}
	}
	return expectEnd(stored)
}

func checkEmptyMinIOChunk(b []byte) error {
	if string(b) != emptyMinIOChunk {
		return kind.New(kind.Corrupt, "seal: the chunk of an empty MinIO part must consist of zeros")
	}
	return nil
}

// readExactly fills b. Unlike io.ReadFull, it never returns io.EOF, and it does not discard an error
// that accompanies the last bytes.
func readExactly(src io.Reader, b []byte) error {
	for empty := 0; len(b) > 0; {
		n, err := src.Read(b)
		switch b = b[n:]; {
		case err == io.EOF && len(b) > 0:
			return io.ErrUnexpectedEOF
		case err != nil && err != io.EOF:
			return err
		case n > 0:
			empty = 0
		case empty == maxEmptyReads:
			return io.ErrNoProgress
		default:
			empty++
		}
	}
	return nil
}

// expectEnd returns an error unless src is at its end.
func expectEnd(src io.Reader) error {
	switch _, err := io.ReadFull(src, make([]byte, 1)); {
	case err == nil:
		return kind.New(kind.Corrupt, "seal: ciphertext is longer than its declared length")
	case !errors.Is(err, io.EOF):
		return err
	}
	return nil
}
