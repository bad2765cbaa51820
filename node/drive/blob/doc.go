// Package blob stores each large shard in its own file.
//
// Blob files are numbered and are created in advance, outside the write path. They are created
// empty, in batches, with one directory fsync per batch. Each shard takes the next file, and the
// shard log records the file's number. A commit therefore costs one fdatasync of the file and one
// shared fdatasync of the log, but no directory sync.
//
// # Format
//
// A blob file is named blobs/DD/NNNNNNNNNNNNNNNN. N is the file's number in hexadecimal, and DD is
// that number divided by 4096, with at least two digits.
//
//	offset  size  field
//	0       80    shard header, which includes the file's number
//	80      4016  zero
//	4096    slot  block 0: payload | trailer | zeros up to a multiple of 4096
//	…       slot  block 1, and so on
//
// A slot is BlockLen + 64 bytes, rounded up to a multiple of 4096. Blocks are written with O_DIRECT
// from the caller's buffer, and the trailer is placed in the buffer's spare capacity. On hard
// disks, however, blocks are usually written through the page cache. Reads use the page cache.
//
// # Invariants
//
//   - A file is never modified after Writer.Commit, and its number is not assigned again while the
//     file exists. The numbers of files that never reached the shard log may be reused after a
//     restart.
//   - A file that lacks a complete header or any of its blocks was never committed.
//   - The padding after a trailer is explicitly zeroed, because reused buffers may contain other
//     data.
package blob
