package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"holdfast/internal/fields"
	"holdfast/internal/id"
)

const (
	magic           = "HFMB"
	formatVersion   = 1
	frameHeaderSize = 4 + 8
	// maxFrameSize limits the memory that a corrupt length can claim. A chunk exceeds its nominal
	// size by at most one row.
	maxFrameSize = 64 << 20
)

// ErrCorrupt is returned if a backup was read successfully, but is truncated or fails a checksum.
var ErrCorrupt = errors.New("the backup is corrupt")

// Header identifies the state that a backup holds.
type Header struct {
	Cluster id.Cluster
	Group   uint32
	// Time is when the snapshot was taken, with a precision of one millisecond.
	Time time.Time
	// Index and Term identify the last log entry that the snapshot reflects.
	Index, Term uint64
	// Config is the group's configuration, as encoded by package replica.
	Config []byte
}

func (h Header) encode() []byte {
	b := binary.LittleEndian.AppendUint32(bytes.Clone(h.Cluster[:]), h.Group)
	for _, n := range []uint64{uint64(h.Time.UnixMilli()), h.Index, h.Term} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return append(b, h.Config...)
}

func decodeHeader(b []byte) (h Header, err error) {
	d := fields.Reader{Buf: b}
	copy(h.Cluster[:], d.Bytes(id.Size))
	h.Group, h.Time = d.Uint32(), time.UnixMilli(int64(d.Uint64())).UTC()
	if h.Index, h.Term = d.Uint64(), d.Uint64(); d.Bad {
		return Header{}, fmt.Errorf("%w: the header has only %d bytes", ErrCorrupt, len(b))
	}
	h.Config = bytes.Clone(b[d.Off:])
	return h, nil
}

func appendFrame(b, payload []byte, seed uint64) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(payload)))
	return append(binary.LittleEndian.AppendUint64(b, xxh3.HashSeed(payload, seed)), payload...)
}

// Encode writes a backup to w. It calls nextChunk until that function returns io.EOF.
func Encode(w io.Writer, h Header, nextChunk func() ([]byte, error)) error {
	header := h.encode()
	buf := appendFrame(binary.LittleEndian.AppendUint32([]byte(magic), formatVersion), header, 0)
	for seed := xxh3.HashSeed(header, 0); ; buf = buf[:0] {
		chunk, err := nextChunk()
		switch {
		case err == io.EOF:
			_, err = w.Write(appendFrame(buf, nil, seed+uint64(len(buf))))
			return err
		case err != nil:
			return err
		case len(chunk) == 0 || len(chunk) > maxFrameSize:
			return fmt.Errorf("backup: a chunk must have 1 to %d bytes, got %d", maxFrameSize, len(chunk))
		}
		buf = appendFrame(buf, chunk, seed+uint64(len(buf)))
		if _, err := w.Write(buf); err != nil {
			return err
		}
		seed += uint64(len(buf))
	}
}

// decoder reads the frames of a backup in order.
type decoder struct {
	source    io.ReaderAt
	offset    int64
	headerSum uint64
	buf       []byte
	ended     bool
}

func (d *decoder) readHeader() (Header, error) {
	b, err := d.read(len(magic) + 4)
	if err != nil {
		return Header{}, err
	}
	if string(b[:len(magic)]) != magic {
		return Header{}, fmt.Errorf("%w: it does not start with %q", ErrCorrupt, magic)
	}
	if version := binary.LittleEndian.Uint32(b[len(magic):]); version != formatVersion {
		return Header{}, fmt.Errorf("unsupported format version %d; use a newer release", version)
	}
	if b, err = d.readFrame(0); err != nil {
		return Header{}, err
	}
	d.headerSum = xxh3.HashSeed(b, 0)
	return decodeHeader(b)
}

func (d *decoder) nextChunk() ([]byte, error) {
	if d.ended {
		return nil, io.EOF
	}
	chunk, err := d.readFrame(d.headerSum + uint64(d.offset))
	if d.ended = err == nil && len(chunk) == 0; d.ended {
		return nil, io.EOF
	}
	return chunk, err
}

func (d *decoder) readFrame(seed uint64) ([]byte, error) {
	start := d.offset
	b, err := d.read(frameHeaderSize)
	if err != nil {
		return nil, err
	}
	length, checksum := binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint64(b[4:])
	if length > maxFrameSize {
		return nil, fmt.Errorf("%w: invalid frame length %d at offset %d", ErrCorrupt, length, start)
	}
	if b, err = d.read(int(length)); err == nil && xxh3.HashSeed(b, seed) != checksum {
		return nil, fmt.Errorf("%w: checksum mismatch at offset %d", ErrCorrupt, start)
	}
	return b, err
}

// read returns the next n bytes, which are valid until the next call.
func (d *decoder) read(n int) ([]byte, error) {
	d.buf = slices.Grow(d.buf[:0], n)[:n]
	got, err := d.source.ReadAt(d.buf, d.offset)
	switch d.offset += int64(got); {
	case got == n:
		return d.buf, nil
	case errors.Is(err, io.EOF):
		return nil, fmt.Errorf("%w: it is truncated at offset %d", ErrCorrupt, d.offset)
	}
	return nil, err
}
