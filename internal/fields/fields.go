// Package fields decodes the little-endian fields of Holdfast's binary formats.
package fields

import "encoding/binary"

// Reader reads consecutive fields from a buffer. If the buffer ends before a field is complete, Bad
// is set and all further reads return zero.
type Reader struct {
	Buf []byte
	Off int // offset of the next field
	Bad bool
}

// More reports whether unread bytes remain and no read has failed.
func (r *Reader) More() bool { return !r.Bad && r.Off < len(r.Buf) }

// Rest consumes and returns the remaining bytes.
func (r *Reader) Rest() []byte { return r.Bytes(len(r.Buf) - r.Off) }

// Bytes returns the next n bytes. The result aliases Buf.
func (r *Reader) Bytes(n int) []byte {
	if r.Bad || n < 0 || n > len(r.Buf)-r.Off {
		r.Bad = true
		return nil
	}
	b := r.Buf[r.Off : r.Off+n : r.Off+n]
	r.Off += n
	return b
}

// Uint8 reads one byte.
func (r *Reader) Uint8() uint8 {
	if b := r.Bytes(1); b != nil {
		return b[0]
	}
	return 0
}

// Uint16 reads a little-endian uint16.
func (r *Reader) Uint16() uint16 {
	if b := r.Bytes(2); b != nil {
		return binary.LittleEndian.Uint16(b)
	}
	return 0
}

// Uint32 reads a little-endian uint32.
func (r *Reader) Uint32() uint32 {
	if b := r.Bytes(4); b != nil {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

// Uint64 reads a little-endian uint64.
func (r *Reader) Uint64() uint64 {
	if b := r.Bytes(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// Uvarint reads an unsigned varint.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.Buf[r.Off:])
	if r.Bad = r.Bad || n <= 0; r.Bad {
		return 0
	}
	r.Off += n
	return v
}

// Count reads an element count as a varint. It fails if the count exceeds the number of remaining
// bytes, so the result is safe to use as an allocation size.
func (r *Reader) Count() int {
	n := r.Uvarint()
	if r.Bad = r.Bad || n > uint64(len(r.Buf)-r.Off); r.Bad {
		return 0
	}
	return int(n)
}
