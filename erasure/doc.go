// Package erasure encodes data into k+m shards and decodes it again. It defines schemes, the layout
// of stripes and blocks, and the Reed-Solomon code. It performs no I/O; package fanout reads and
// writes the shards.
//
// # Terminology
//
//   - A scheme k+m has k data shards and m parity shards. Any k shards are enough to recover the
//     data.
//   - A stripe is the unit of encoding. It consists of k data blocks and m parity blocks of equal
//     size.
//   - A block is the part of a stripe that is stored in one shard. Shard i holds block i of every
//     stripe, in order.
//
// # Geometry
//
// A full stripe holds k*BlockLen bytes in block-major order: block 0 holds the first BlockLen
// bytes, block 1 the next, and so on. The last stripe holds the remaining R bytes, where 0 < R <=
// k*BlockLen. Its blocks are ceil(R/k) bytes long and are filled in order. Unused space is padded
// with zeros, which are encoded and stored. In this example k = 3, m = 2, and the data ends in the
// second block of stripe 1:
//
//	           stripe 0                stripe 1 (last, R bytes)
//	shard 0  | 0 ........ B-1      | 3B ...... 3B+b-1    |     B = BlockLen
//	shard 1  | B ........ 2B-1     | 3B+b .. end | zeros |     b = ceil(R/3)
//	shard 2  | 2B ....... 3B-1     | zeros               |
//	shard 3  | parity row 0        | parity row 0        |     every shard is B+b bytes long
//	shard 4  | parity row 1        | parity row 1        |
//
// For data of length L:
//
//	full stripes  F = L / (k*B)            rest  R = L mod (k*B)
//	shard length    = F*B + ceil(R/k)
//	byte o is in stripe s = o / (k*B); b = B if s < F, else ceil(R/k)
//	         in block (o - s*k*B) / b at offset (o - s*k*B) mod b
//
// Whether or not the data is encrypted, BlockLen is a multiple of the sealed chunk size of 65552
// bytes (65536 bytes of plaintext and a 16-byte tag). A block has max(8, 16/k) chunks, or max(4,
// 16/k) when many writes run concurrently. Each sealed chunk of a full stripe therefore lies within
// a single block. It can be encrypted in place, and reading it requires only one block from one
// shard.
//
// # Code
//
// The code is a systematic Reed-Solomon code over GF(2^8) with the polynomial x^8+x^4+x^3+x^2+1
// (0x11d). The generator matrix is the (k+m) x k Vandermonde matrix V[r][c] = r^c (0^0 = 1)
// multiplied by the inverse of its first k rows, which turns those rows into the identity. Row k+j
// produces parity block j. The bytes at the same offset in the k+m blocks form one codeword, so any
// range of offsets can be encoded or decoded independently.
package erasure
