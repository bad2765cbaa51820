package miniodisk

import (
	"iter"

	"github.com/tinylib/msgp/msgp"
)

// decoder reads MessagePack values without copying them. It accepts nil for any type. After the
// first error, it returns zero values.
type decoder struct {
	rest []byte
	err  error
}

func decode[T any](d *decoder, read func([]byte) (T, []byte, error)) (value T) {
	if d.err != nil {
		return value
	}
	if msgp.IsNil(d.rest) {
		d.rest = d.rest[1:]
		return value
	}
	result, rest, err := read(d.rest)
	if d.rest, d.err = rest, err; err != nil {
		return value
	}
	return result
}

func (d *decoder) int() int64 { return decode(d, msgp.ReadInt64Bytes) }

// bytes reads a string or a binary value.
func (d *decoder) bytes() []byte { return decode(d, msgp.ReadMapKeyZC) }

// skip returns the encoding of the next value.
func (d *decoder) skip() []byte {
	start := d.rest
	if d.err == nil {
		d.rest, d.err = msgp.Skip(d.rest)
	}
	return start[:len(start)-len(d.rest)]
}

// fields yields the names in a map. The caller must read or skip each value.
func (d *decoder) fields() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for range decode(d, msgp.ReadMapHeaderBytes) {
			if name := d.bytes(); d.err != nil || !yield(name) {
				return
			}
		}
	}
}

// ints reads an array of at most limit integers.
func (d *decoder) ints(limit int) []int64 {
	n := decode(d, msgp.ReadArrayHeaderBytes)
	if int64(n) > int64(min(limit, len(d.rest))) {
		d.err = msgp.ErrLimitExceeded
		return nil
	}
	values := make([]int64, n)
	for i := range values {
		values[i] = d.int()
	}
	return values
}

func (d *decoder) uuid() (u uuid) {
	if b := d.bytes(); len(b) == len(u) {
		u = uuid(b)
	} else if d.err == nil {
		d.err = msgp.ArrayError{Wanted: uint32(len(u)), Got: uint32(len(b))}
	}
	return u
}
