package object

// nvmePolynomial is the bit-reversed form of the CRC-64/NVME polynomial, 0xad93d23594c93659.
const nvmePolynomial = 0x9a6c9329ac4bc9b5

// combineCRC returns the CRC of the concatenation of two byte strings, given their CRCs a and b and
// the length n of the second. The polynomial must be reflected, and the CRC must invert its initial
// and final values.
//
// Appending a zero bit multiplies the register by x modulo the polynomial, which is a linear map
// over GF(2). The map for n bytes is built by repeated squaring, as in Mark Adler's crc32_combine
// in zlib.
func combineCRC(poly, a, b, n uint64) uint64 {
	if n == 0 {
		return a
	}
	step := zeroBitMatrix(poly)
	for range 3 { // square three times to go from one bit to one byte
		step = step.multiply(&step)
	}
	for ; n > 0; n >>= 1 {
		if n&1 == 1 {
			a = step.apply(a)
		}
		step = step.multiply(&step)
	}
	return a ^ b
}

// matrix is a linear map over GF(2): column i is the image of bit i.
type matrix [64]uint64

// zeroBitMatrix returns the map that appends one zero bit to a CRC register.
func zeroBitMatrix(poly uint64) matrix {
	m := matrix{0: poly}
	for i := 1; i < len(m); i++ {
		m[i] = 1 << (i - 1)
	}
	return m
}

func (m *matrix) apply(v uint64) uint64 {
	var out uint64
	for i := 0; v != 0; i, v = i+1, v>>1 {
		if v&1 == 1 {
			out ^= m[i]
		}
	}
	return out
}

func (m *matrix) multiply(o *matrix) matrix {
	var out matrix
	for i := range out {
		out[i] = m.apply(o[i])
	}
	return out
}
