package fields

import (
	"bytes"
	"testing"
)

func TestTruncatedFieldStopsReader(t *testing.T) {
	whole := []byte{1, 2, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 'r', 'e', 's', 't'}
	for n := range len(whole) + 1 {
		r := Reader{Buf: whole[:n]}
		a, b, c, rest := r.Uint8(), r.Uint32(), r.Uint64(), r.Bytes(4)
		if cut := n < len(whole); r.Bad != cut || r.More() {
			t.Errorf("of %d bytes: bad %t, more %t", n, r.Bad, r.More())
		}
		if n < 13 && c != 0 || n < 5 && b != 0 || n == 0 && a != 0 {
			t.Errorf("of %d bytes: %d, %d, %d", n, a, b, c)
		}
		if n == len(whole) && (a != 1 || b != 2 || c != 3 || !bytes.Equal(rest, []byte("rest"))) {
			t.Errorf("%d, %d, %d, %q", a, b, c, rest)
		}
	}
}

// Reading must fail on a count that exceeds the remaining bytes, a truncated varint, or a varint of
// more than 64 bits.
func TestVarintsAreBounded(t *testing.T) {
	r := Reader{Buf: []byte{0xAC, 0x02, 2, 'a', 'b'}}
	if v, n := r.Uvarint(), r.Count(); v != 300 || n != 2 || r.Bad || r.Off != 3 {
		t.Errorf("got %d and %d: %+v", v, n, r)
	}
	for _, bad := range [][]byte{{}, {3, 1, 1}, {0x80}, append(bytes.Repeat([]byte{0xFF}, 10), 1)} {
		r := Reader{Buf: bad}
		if n, next := r.Count(), r.Uvarint(); n != 0 || next != 0 || !r.Bad {
			t.Errorf("%x: got %d and %d, bad %t", bad, n, next, r.Bad)
		}
	}
}
