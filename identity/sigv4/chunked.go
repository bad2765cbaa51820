package sigv4

import (
	"bufio"
	"crypto/sha256"
	"crypto/subtle"
	"hash"
	"io"

	"holdfast/internal/buffer"
	"holdfast/internal/touch"
)

// chunkReader decodes an aws-chunked body.
type chunkReader struct {
	src  *bufio.Reader
	left int64 // decoded bytes not yet read from src

	chain *chainer // nil if chunks are unsigned
	hash  hash.Hash
	claim [64]byte // from the current chunk's header

	chunk  int64 // unread bytes in the current chunk
	inside bool  // whether the next chunk header is preceded by CRLF
	staged []byte
	pooled *[]byte // backing array of staged

	declared []string
	signed   bool
	trailers map[string]string

	err error
}

func newChunkReader(src io.Reader, chain *Chain, p Payload) (*chunkReader, error) {
	c := &chunkReader{src: bufio.NewReaderSize(src, maxLine), left: p.DecodedLength, declared: p.Trailers}
	if p.Kind != StreamingUnsignedTrailer {
		if chain == nil {
			return nil, signatureMismatch()
		}
		c.chain, c.hash = newChainer(chain), sha256.New()
	}
	if p.Kind.HasTrailers() {
		c.trailers = make(map[string]string, len(p.Trailers))
	}
	c.signed = p.Kind == StreamingSignedTrailer
	if c.left == 0 {
		if err := c.finish(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Read implements io.Reader. Each call returns data from at most one chunk.
func (c *chunkReader) Read(p []byte) (int, error) {
	switch {
	case c.err != nil:
		return 0, c.err
	case len(p) == 0:
		return 0, nil
	case len(c.staged) > 0:
		return c.unstage(p), nil
	case c.left == 0:
		return 0, io.EOF
	}
	n, err := c.read(p)
	if err != nil {
		c.err = err
		c.release()
		return 0, err
	}
	return n, nil
}

func (c *chunkReader) read(p []byte) (int, error) {
	if c.chunk == 0 {
		if err := c.next(); err != nil {
			return 0, err
		}
		if c.chain != nil && c.chunk > int64(len(p)) && c.chunk <= maxStaged {
			c.pooled = buffer.Get(int(c.chunk))
			c.staged = *c.pooled
			if err := c.whole(c.staged); err != nil {
				return 0, err
			}
			return c.unstage(p), nil
		}
		if c.chain != nil && c.chunk <= int64(len(p)) {
			n := int(c.chunk)
			return n, c.whole(p[:n])
		}
	}
	// The chunk is unsigned or too large to buffer, so stream it.
	if int64(len(p)) > c.chunk {
		p = p[:c.chunk]
	}
	n, err := c.src.Read(p)
	if err != nil && n == 0 {
		return 0, readError(err)
	}
	return n, c.took(p[:n])
}

// readFullChunk reads the entire current chunk into b and verifies it. It hashes each piece while
// it is still in the CPU cache.
func (c *chunkReader) whole(b []byte) error {
	for idle := 0; len(b) > 0; {
		n, err := c.src.Read(b)
		switch {
		case n > 0:
			idle = 0
			if e := c.took(b[:n]); e != nil {
				return e
			}
		case err != nil:
			return readError(err)
		default:
			if idle++; idle == maxIdleReads {
				return readError(io.ErrNoProgress)
			}
		}
		b = b[n:]
	}
	return nil
}

// consume hashes and accounts for data that was just read. It verifies the signature at the end of
// a chunk, and calls finish at the end of the data.
func (c *chunkReader) took(b []byte) error {
	c.chunk -= int64(len(b))
	c.left -= int64(len(b))
	if c.chain != nil {
		touch.Reads(b)
		c.hash.Write(b)
		if c.chunk == 0 {
			if err := c.verify(); err != nil {
				return err
			}
		}
	}
	if c.left == 0 {
		return c.finish()
	}
	return nil
}

// readStaged copies verified bytes from the staging buffer to p.
func (c *chunkReader) unstage(p []byte) int {
	n := copy(p, c.staged)
	if c.staged = c.staged[n:]; len(c.staged) == 0 {
		c.release()
	}
	return n
}

// release returns the staging buffer to the pool.
func (c *chunkReader) release() {
	if c.pooled != nil {
		buffer.Put(c.pooled)
		c.pooled, c.staged = nil, nil
	}
}

// verifyChunk compares the computed signature of the current chunk with the one in its header.
func (c *chunkReader) verify() error {
	var sum [sha256.Size]byte
	c.hash.Sum(sum[:0])
	c.hash.Reset()
	c.chain.chunk(&sum)
	if subtle.ConstantTimeCompare(c.claim[:], c.chain.prev[:]) != 1 {
		return signatureMismatch()
	}
	return nil
}
