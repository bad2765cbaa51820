package sigv4

import (
	"bufio"
	"crypto/sha256"
	"crypto/subtle"
	"hash"
	"io"

	"holdfast/internal/buffer"
)

// chunkReader decodes an aws-chunked body.
type chunkReader struct {
	src       *bufio.Reader
	remaining int64 // decoded bytes not yet read from src

	chain            *chainSigner // nil if chunks are unsigned
	hash             hash.Hash
	claimedSignature [64]byte // from the current chunk's header

	chunkRemaining int64 // unread bytes in the current chunk
	started        bool  // whether the next chunk header is preceded by CRLF
	staged         []byte
	pooled         *[]byte // backing array of staged

	declaredTrailers []string
	trailersSigned   bool
	trailers         map[string]string

	err error
}

func newChunkReader(src io.Reader, chain *Chain, payload Payload) (*chunkReader, error) {
	c := &chunkReader{src: bufio.NewReaderSize(src, maxLineLen), remaining: payload.DecodedLength, declaredTrailers: payload.Trailers}
	if payload.Kind != StreamingUnsignedTrailer {
		if chain == nil {
			return nil, signatureMismatch()
		}
		c.chain, c.hash = newChainSigner(chain), sha256.New()
	}
	if payload.Kind.HasTrailers() {
		c.trailers = make(map[string]string, len(payload.Trailers))
	}
	c.trailersSigned = payload.Kind == StreamingSignedTrailer
	if c.remaining == 0 {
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
		return c.readStaged(p), nil
	case c.remaining == 0:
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
	if c.chunkRemaining == 0 {
		if err := c.nextChunk(); err != nil {
			return 0, err
		}
		if c.chain != nil && c.chunkRemaining > int64(len(p)) && c.chunkRemaining <= maxStaged {
			c.pooled = buffer.Get(int(c.chunkRemaining))
			c.staged = *c.pooled
			if err := c.readFullChunk(c.staged); err != nil {
				return 0, err
			}
			return c.readStaged(p), nil
		}
		if c.chain != nil && c.chunkRemaining <= int64(len(p)) {
			n := int(c.chunkRemaining)
			return n, c.readFullChunk(p[:n])
		}
	}
	// The chunk is unsigned or too large to buffer, so stream it.
	if int64(len(p)) > c.chunkRemaining {
		p = p[:c.chunkRemaining]
	}
	n, err := c.src.Read(p)
	if err != nil && n == 0 {
		return 0, translateReadError(err)
	}
	return n, c.consume(p[:n])
}

// readFullChunk reads the entire current chunk into b and verifies it. The data is hashed after
// each read, while it is still in the CPU cache.
func (c *chunkReader) readFullChunk(b []byte) error {
	for idle := 0; len(b) > 0; {
		n, err := c.src.Read(b)
		switch {
		case n > 0:
			idle = 0
			if e := c.consume(b[:n]); e != nil {
				return e
			}
		case err != nil:
			return translateReadError(err)
		default:
			if idle++; idle == maxIdleReads {
				return translateReadError(io.ErrNoProgress)
			}
		}
		b = b[n:]
	}
	return nil
}

// consume hashes the bytes that were just read and subtracts them from the remaining length. At the
// end of a chunk, it verifies the chunk's signature. At the end of the data, it calls finish.
func (c *chunkReader) consume(b []byte) error {
	c.chunkRemaining -= int64(len(b))
	c.remaining -= int64(len(b))
	if c.chain != nil {
		buffer.RaceRead(b)
		c.hash.Write(b)
		if c.chunkRemaining == 0 {
			if err := c.verifyChunk(); err != nil {
				return err
			}
		}
	}
	if c.remaining == 0 {
		return c.finish()
	}
	return nil
}

// readStaged copies verified bytes from the staging buffer to p.
func (c *chunkReader) readStaged(p []byte) int {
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
func (c *chunkReader) verifyChunk() error {
	var sum [sha256.Size]byte
	c.hash.Sum(sum[:0])
	c.hash.Reset()
	c.chain.signChunk(&sum)
	if subtle.ConstantTimeCompare(c.claimedSignature[:], c.chain.prev[:]) != 1 {
		return signatureMismatch()
	}
	return nil
}
