package record

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"holdfast/internal/buffer"
)

// Record boundaries are aligned with gRPC's writes. The payload of an HTTP/2 frame can therefore be
// encrypted directly from its source buffer, and decrypted directly into gRPC's read buffer. TLS
// would need two more copies of each byte.
const (
	headerLen = 4
	// maxRecord is the maximum plaintext size of a record. It equals gRPC's frame size.
	maxRecord = 16 << 10
	// minSeparateRecord is the smallest write that gets its own record. Smaller writes are
	// coalesced.
	minSeparateRecord = 4 << 10
	// writeBatchLen is the number of bytes batched into one system call. It is half the size of a
	// typical L2 cache.
	writeBatchLen = 128 << 10
	// writeBufferLen is the size of the write buffer. It holds a full batch plus one more record,
	// because the last record may extend past writeBatchLen.
	writeBufferLen = writeBatchLen + headerLen + maxRecord + tagLen
	// readBufferLen is the size of the read buffer under load. idleBufferLen is the size of the
	// smaller buffer that an idle connection keeps.
	readBufferLen, idleBufferLen = 128 << 10, 4 << 10
	// flushDelay is how long Write buffers data when it expects another frame. The wait must be
	// limited, because flow control may prevent gRPC from sending that frame.
	flushDelay = time.Millisecond

	frameHeaderLen = 9  // HTTP/2 frame header (RFC 9113, section 4.1)
	prefaceLen     = 24 // HTTP/2 client preface (section 3.4)
)

// ErrRecord is returned for a record that is malformed or fails authentication.
var ErrRecord = errors.New("rpc: record is malformed or failed authentication")

// Conn encrypts a connection between two nodes.
type Conn struct {
	net.Conn
	done chan struct{} // closed once the connection is closed and no Write is in progress

	// Read state. Only one goroutine may read.
	readKeys *Keys
	pooled   *[]byte // backing array of c.in, or nil while c.in uses c.idle
	idle     [idleBufferLen]byte
	in       []byte
	r, w     int    // in[r:w] has been read but not decrypted
	rest     []byte // decrypted but not yet returned by Read

	mu             sync.Mutex
	writeKeys      *Keys
	coalesced      []byte  // small writes awaiting encryption
	out            *[]byte // encrypted records awaiting a system call, or nil
	frameRemaining int     // unwritten bytes of the current HTTP/2 frame
	moreFrames     bool    // another frame is expected immediately
	flushTimer     *time.Timer
	timerArmed     bool // flushTimer is running
	writeErr       error
}

// New wraps a connection whose TLS handshake is complete. isClient must be true on the client side,
// because a gRPC client sends a preface before its first frame.
func New(raw net.Conn, writeKeys, readKeys *Keys, isClient bool) *Conn {
	c := &Conn{Conn: raw, done: make(chan struct{}), writeKeys: writeKeys, readKeys: readKeys}
	c.in = c.idle[:]
	if isClient {
		c.frameRemaining = prefaceLen
	}
	return c
}

// Read implements net.Conn. If the next record fits in p, it is decrypted directly into p.
func (c *Conn) Read(p []byte) (int, error) {
	if len(c.rest) == 0 && len(p) > 0 {
		n, err := c.decryptRecord(p)
		if n > 0 || err != nil {
			return n, err
		}
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// decryptRecord decrypts the next record. If the plaintext fits in p, decryptRecord writes it to p
// and returns its length. Otherwise it decrypts the record in place, stores the plaintext in
// c.rest, and returns 0.
func (c *Conn) decryptRecord(p []byte) (int, error) {
	if err := c.fill(headerLen); err != nil {
		return 0, err
	}
	n := int(binary.BigEndian.Uint32(c.in[c.r:]))
	if n < 1 || n > maxRecord {
		return 0, ErrRecord
	}
	if err := c.fill(headerLen + n + tagLen); err != nil {
		return 0, err
	}
	header := c.in[c.r : c.r+headerLen]
	sealed := c.in[c.r+headerLen : c.r+headerLen+n+tagLen]
	c.r += headerLen + n + tagLen
	dst := p
	if n > len(p) {
		dst = sealed
	}
	plain, err := c.readKeys.open(dst, sealed, header)
	if err != nil {
		return 0, ErrRecord
	}
	if n > len(p) {
		c.rest = plain
		return 0, nil
	}
	return n, nil
}

// fill reads until at least n bytes are buffered. EOF within a record is reported as
// io.ErrUnexpectedEOF.
func (c *Conn) fill(n int) error {
	if c.r == c.w {
		c.r, c.w = 0, 0
		if c.pooled != nil { // The buffer is empty, so return it to the pool until more data arrives.
			buffer.Put(c.pooled)
			c.pooled, c.in = nil, c.idle[:]
		}
	}
	for c.w-c.r < n {
		if c.r+n > len(c.in) {
			from := c.in[c.r:c.w]
			if c.pooled == nil {
				c.pooled = buffer.Get(readBufferLen)
				c.in = *c.pooled
			}
			c.r, c.w = 0, copy(c.in, from)
		}
		got, err := c.Conn.Read(c.in[c.w:])
		if c.w += got; err != nil && c.w-c.r < n {
			if err == io.EOF && c.w > c.r {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
	}
	return nil
}

// Write implements net.Conn. gRPC writes each frame in several pieces, so Write buffers the data
// until the frame is complete and no further frame is expected.
func (c *Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.frameRemaining <= 0 && len(p) >= frameHeaderLen {
		length := int(p[0])<<16 | int(p[1])<<8 | int(p[2])
		c.frameRemaining, c.moreFrames = frameHeaderLen+length, p[3] == 0 && p[4] == 0 && length == maxRecord
	}
	c.frameRemaining -= len(p)
	c.appendData(p)
	switch {
	case c.frameRemaining > 0: // gRPC is about to write the rest of the frame.
	case !c.moreFrames:
		c.flush()
	case !c.timerArmed:
		c.scheduleFlush()
	}
	if c.writeErr != nil {
		return 0, c.writeErr
	}
	return len(p), nil
}

// WriteAll writes all parts and flushes them together.
func (c *Conn) WriteAll(parts ...[]byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		c.appendData(p)
	}
	c.flush()
	return c.writeErr
}

// appendData adds p to the outgoing records, splitting large writes and combining small ones. The
// caller must hold c.mu.
func (c *Conn) appendData(p []byte) {
	for len(p) > 0 && c.writeErr == nil {
		part := p[:min(len(p), maxRecord)]
		p = p[len(part):]
		if len(c.coalesced)+len(part) > maxRecord || len(part) >= minSeparateRecord {
			c.sealRecord(c.coalesced)
			c.coalesced = c.coalesced[:0]
		}
		if len(part) >= minSeparateRecord {
			c.sealRecord(part)
		} else {
			c.coalesced = append(c.coalesced, part...)
		}
	}
}

// sealRecord encrypts part into the output buffer, and writes the buffer once it is full.
func (c *Conn) sealRecord(part []byte) {
	if len(part) == 0 || c.writeErr != nil {
		return
	}
	if c.out == nil {
		c.out = buffer.Get(writeBufferLen)
		*c.out = (*c.out)[:0]
	}
	out := binary.BigEndian.AppendUint32(*c.out, uint32(len(part)))
	*c.out, c.writeErr = c.writeKeys.seal(out, part, out[len(out)-headerLen:])
	if len(*c.out) >= writeBatchLen {
		c.write()
	}
}

func (c *Conn) write() {
	if c.out == nil {
		return
	}
	if c.writeErr == nil {
		_, c.writeErr = c.Conn.Write(*c.out)
	}
	buffer.Put(c.out)
	c.out = nil
}

// flush writes all buffered data. The caller must hold c.mu.
func (c *Conn) flush() {
	if c.timerArmed {
		c.timerArmed = !c.flushTimer.Stop()
	}
	c.sealRecord(c.coalesced)
	c.coalesced = c.coalesced[:0]
	c.write()
}

// scheduleFlush flushes after flushDelay unless the next frame arrives first.
func (c *Conn) scheduleFlush() {
	c.timerArmed = true
	if c.flushTimer != nil {
		c.flushTimer.Reset(flushDelay)
		return
	}
	c.flushTimer = time.AfterFunc(flushDelay, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.timerArmed = false
		c.flush()
	})
}

// Done returns a channel that is closed once the connection has been closed and no longer accesses
// any buffer that was passed to Write.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Close implements net.Conn. After it returns, memory passed to Write is no longer read.
func (c *Conn) Close() error {
	err := c.Conn.Close() // unblocks a pending Write
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writeErr == nil {
		c.writeErr = net.ErrClosed
	}
	select {
	case <-c.done:
	default:
		close(c.done)
	}
	return err
}
