// Package shard defines the on-disk format of a shard.
//
// # Format
//
// A shard has a header that identifies it, and a trailer after each block. Shards in the log and in
// blob files use the same format. All integers are little-endian, and all checksums are XXH3-64.
//
// The header is 80 bytes long:
//
//	offset  size  field
//	0       4     magic "HFS1"
//	4       1     shard index
//	5       1     k, the number of data shards
//	6       1     m, the number of parity shards
//	7       1     zero
//	8       16    data ID
//	24      4     block length of the shard
//	28      4     zero
//	32      8     length of the shard
//	40      8     number of the blob file that holds the blocks, or 0 if they follow the header
//	48      16    origin: the position of the shard's first record if this is a copy, otherwise zero
//	64      8     zero
//	72      8     checksum of bytes 0 to 71
//
// The trailer is 64 bytes long, and directly follows the block's payload:
//
//	offset  size  field
//	0       4     magic "HFB1"
//	4       24    shard index, k, m, zero, data ID and block length, as in the header
//	28      4     number of this block
//	32      8     length of the shard
//	40      4     length of this block
//	44      4     zero
//	48      8     checksum of the payload
//	56      8     checksum of bytes 0 to 55
//
// The header and the trailer each identify the shard completely, so a block with a different data
// ID, index or geometry is never mistaken for the requested block.
//
// When data is re-encoded, its new shards get a new generation number. Wherever a drive stores a
// data ID, the first two bytes hold the shard's generation, big-endian. These bytes are zero for
// data that was never re-encoded, and are always zero in manifests. The data's placement record
// specifies the current generation. Any complete generation of shards decodes to the same data.
package shard
