package rescue

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// spool is a Sink that holds an object part in an unlinked file until the part is verified and
// sent. The contents of an unlinked file remain on the disk, so the file is encrypted with
// AES-256-CTR, using a random key that exists only in memory.
//
// Data can only be appended. Truncate switches to a new key stream, so that two writes to the same
// offset never use the same key stream. ReadAt may be called concurrently as long as no write is in
// progress.
type spool struct {
	file  *os.File
	block cipher.Block
	// starts[i] is the offset at which key stream i starts. Each key stream overrides all earlier
	// ones from that offset on.
	starts       []int64
	offset, size int64
	buffer       []byte // used by Write, which must not modify its argument
}

// spoolBufferSize is the maximum size of one write to the file.
const spoolBufferSize = 64 << 10

// newSpool creates an empty spool on the file system of dir.
func newSpool(dir string) (*spool, error) {
	var key [32]byte
	defer clear(key[:])
	if _, err := rand.Read(key[:]); err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(dir, "holdfast-rescue-part-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &spool{file: file, block: block, starts: []int64{0}}, nil
}

// xorKeyStream encrypts or decrypts p in place. offset is the position of p in the file.
func (s *spool) xorKeyStream(p []byte, offset int64) {
	for i, start := range slices.Backward(s.starts) {
		from := max(start, offset)
		if from >= offset+int64(len(p)) {
			continue
		}
		var counter, skipped [aes.BlockSize]byte
		binary.BigEndian.PutUint64(counter[:8], uint64(i))
		binary.BigEndian.PutUint64(counter[8:], uint64(from/aes.BlockSize))
		stream := cipher.NewCTR(s.block, counter[:])
		stream.XORKeyStream(skipped[:], skipped[:from%aes.BlockSize])
		stream.XORKeyStream(p[from-offset:], p[from-offset:])
		p = p[:from-offset]
	}
}

// Write implements io.Writer.
func (s *spool) Write(p []byte) (written int, err error) {
	if s.offset != s.size {
		return 0, fmt.Errorf("spool: write offset %d must equal the current size of %d bytes", s.offset, s.size)
	}
	for chunk := range slices.Chunk(p, spoolBufferSize) {
		s.buffer = append(s.buffer[:0], chunk...)
		s.xorKeyStream(s.buffer, s.size)
		if _, err := s.file.WriteAt(s.buffer, s.size); err != nil {
			// Some bytes may have reached the disk, so do not reuse the key stream.
			s.starts = append(s.starts, s.size)
			return written, err
		}
		written += len(chunk)
		s.size += int64(len(chunk))
		s.offset = s.size
	}
	return written, nil
}

// ReadAt implements io.ReaderAt.
func (s *spool) ReadAt(p []byte, offset int64) (int, error) {
	n, err := s.file.ReadAt(p, offset)
	s.xorKeyStream(p[:n], offset)
	return n, err
}

// Read implements io.Reader.
func (s *spool) Read(p []byte) (int, error) {
	n, err := s.ReadAt(p, s.offset)
	s.offset += int64(n)
	return n, err
}

// Seek implements io.Seeker.
func (s *spool) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += s.offset
	case io.SeekEnd:
		offset += s.size
	}
	if offset < 0 {
		return 0, fmt.Errorf("spool: invalid offset %d", offset)
	}
	s.offset = offset
	return offset, nil
}

// Truncate discards the bytes after size.
func (s *spool) Truncate(size int64) error {
	if size > s.size {
		return fmt.Errorf("spool: cannot grow from %d to %d bytes", s.size, size)
	}
	if err := s.file.Truncate(size); err != nil {
		return err
	}
	s.size, s.starts = size, append(s.starts, size)
	return nil
}

// contents returns an independent reader of the whole plaintext.
func (s *spool) contents() io.Reader { return io.NewSectionReader(s, 0, s.size) }

// Close closes the file, which frees its disk space.
func (s *spool) Close() error { return s.file.Close() }
