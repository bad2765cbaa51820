package burst

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
)

// cellLen is the size of a cell in bytes. A cell is the smallest unit of content that can be traced
// to the write that produced it.
const cellLen = aes.BlockSize

// A piece is a byte range of one write.
type piece struct {
	write     uint64
	from, len int64
}

// content describes an object's bytes as a sequence of pieces. An object that was assembled from
// copied parts has pieces from several writes.
type content []piece

func (c content) size() (n int64) {
	for _, p := range c {
		n += p.len
	}
	return n
}

// slice returns the byte range [from, to) of the content.
func (c content) slice(from, to int64) (s content) {
	at := int64(0)
	for _, p := range c {
		first, last := max(from-at, 0), min(to-at, p.len)
		if first < last {
			s = append(s, piece{p.write, p.from + first, last - first})
		}
		at += p.len
	}
	return s
}

// generator produces the bytes of every write deterministically from the seed.
type generator struct{ cell cipher.Block }

func newGenerator(seed uint64) (generator, error) {
	key := sha256.Sum256(binary.BigEndian.AppendUint64([]byte("content"), seed))
	b, err := aes.NewCipher(key[:])
	return generator{b}, err
}

// fill fills dst with the bytes of a write, starting at offset off.
func (g generator) fill(dst []byte, writeNumber uint64, off int64) {
	var cell [cellLen]byte
	for len(dst) > 0 {
		binary.BigEndian.PutUint64(cell[:], writeNumber)
		binary.BigEndian.PutUint64(cell[8:], uint64(off/cellLen))
		g.cell.Encrypt(cell[:], cell[:])
		n := copy(dst, cell[off%cellLen:])
		dst, off = dst[n:], off+int64(n)
	}
}

// reader generates content on demand. Readers never share memory, because a canceled request may
// still be reading its body.
type reader struct {
	generator
	rest content
}

func (g generator) newReader(c content) io.Reader { return &reader{g, slices.Clone(c)} }

// Read implements io.Reader.
func (r *reader) Read(dst []byte) (n int, err error) {
	for n < len(dst) && len(r.rest) > 0 {
		p := &r.rest[0]
		part := dst[n:min(int64(len(dst)), int64(n)+p.len)]
		r.fill(part, p.write, p.from)
		n, p.from, p.len = n+len(part), p.from+int64(len(part)), p.len-int64(len(part))
		if p.len == 0 {
			r.rest = r.rest[1:]
		}
	}
	if n == 0 && len(dst) > 0 {
		return 0, io.EOF
	}
	return n, nil
}

// equal reports whether got matches the content c. If complete is false, got may be a prefix of the
// content.
func (g generator) equal(got []byte, c content, complete bool) bool {
	if size := c.size(); int64(len(got)) > size || complete && int64(len(got)) != size {
		return false
	}
	r, want := g.newReader(c), make([]byte, 32<<10)
	for len(got) > 0 {
		n, _ := r.Read(want[:min(len(want), len(got))]) // cannot fall short, because the size was checked above
		if !bytes.Equal(got[:n], want[:n]) {
			return false
		}
		got = got[n:]
	}
	return true
}

// describeMismatch describes where got differs from the content c, and which write the differing
// bytes came from. The keyOfWrite callback returns the key name for a write number, or "" if there
// is no such write.
func (g generator) describeMismatch(got []byte, c content, keyOfWrite func(write uint64) string) string {
	want := make([]byte, c.size())
	_, _ = io.ReadFull(g.newReader(c), want) // never fails
	first, last, n := -1, 0, 0
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			if first < 0 {
				first = i
			}
			last, n = i, n+1
		}
	}
	if first < 0 {
		return fmt.Sprintf("got %d bytes, want %d", len(got), len(want))
	}
	return fmt.Sprintf("%d corrupt bytes between offsets %d and %d of %d: %s", n, first, last, len(want), g.identifySource(got[first:last+1], keyOfWrite))
}

// identifySource returns a description of the write that produced the bytes in b.
func (g generator) identifySource(b []byte, keyOfWrite func(write uint64) string) string {
	var cell [cellLen]byte
	for i := 0; i < min(cellLen, len(b)-cellLen+1); i++ {
		g.cell.Decrypt(cell[:], b[i:])
		write, at := binary.BigEndian.Uint64(cell[:]), binary.BigEndian.Uint64(cell[8:])
		if name := keyOfWrite(write); name != "" && at < 1<<32 {
			return fmt.Sprintf("the bytes belong to write %d of key %s, at offset %d", write, name, int64(at)*cellLen-int64(i))
		}
	}
	if head := b[:min(len(b), 4*cellLen)]; bytes.Count(head, head[:1]) == len(head) {
		return fmt.Sprintf("all bytes are %#x", head[0])
	}
	return fmt.Sprintf("the bytes match no known write: %x", b[:min(len(b), cellLen)])
}
