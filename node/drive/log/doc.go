// Package log implements an append-only log. Each drive has one log for its small shards and
// another for the entries of its Raft replicas.
//
// A log is a directory of segment files named NNNNNN.log, each holding a sequence of records. A
// record has a payload and a kind, whose meaning is up to the caller. A batch is a group of records
// made durable by one write and one fdatasync.
//
// # Format
//
// Segments are named 000001.log, 000002.log and so on, with at least six decimal digits. All
// integers are little endian. Records start at multiples of 8 and are padded with zeros.
//
//	offset  size field
//	0       4    magic "HFL1"
//	4       1    kind
//	5       1    form: 0 data, 1 head, 2 end, 3 mark
//	6       2    zero
//	8       4    payload length, at most 8 MiB
//	12      4    synced: the offset up to which the segment was durable before this batch was written
//	16      8    XXH3-64 of the payload
//	24      8    header checksum of the previous record (the chain); 0 for the first record of a log
//	32      8    header checksum: XXH3-64 of bytes 0 to 31, the segment number (8) and the offset (8);
//	             the seed is the XXH3-64 of the log's identity, the string DRIVE ID/shards or DRIVE ID/raft
//	40      n    payload
//
// A segment starts with a head record. It is sealed with an end record when the next segment is
// created. The last segment has no end record, and may have a mark record after its data.
//
//	sealed segment  head | data | data | … | end
//	last segment    head | data | … | [mark] | unused space
//	head payload    version u32 | zeros (4) | previous segment u64 | end offset of that segment u64
//
// A Raft log can also have a file named first. Segments with a lower number than the one in this file
// are left over from an earlier copy of the drive, and are deleted. An invalid file is ignored.
//
//	first           segment number, 20 decimal digits | space | XXH3-64, 16 hex digits | newline
//	                the checksum covers the log's identity, a space and the number without leading zeros
//
// # Torn writes and corruption
//
// Records are written in batches. A batch is acknowledged after its fdatasync, and only then is the
// next batch written. A power failure can therefore leave any mix of old and new pages, but only
// after the last acknowledged record. Every record stores how much of the segment was synced when
// its batch was written. When recovery reaches the first invalid record, there are two cases:
//
//   - If a later record or segment proves that this position had been synced, acknowledged data was
//     lost. The log is corrupt.
//   - Otherwise the record is part of an unacknowledged batch that was only partly written (a torn
//     write). The rest of the log is discarded, and the record headers in it are zeroed.
//
// No later record proves that the last batch was synced, so the writer appends a mark record when
// its queue is empty. The mark is not synced explicitly until the log is closed. Corruption can
// therefore go undetected only if it affects the last batch, and the power fails within seconds
// after that batch was written.
//
// # Failed reads
//
// A record is invalid only if it was read successfully twice, the second time without the page
// cache. A failed read returns vfs.ErrUnreadable, and never causes a record to be discarded. If the
// end of the log is unreadable, a log with Config.Salvage continues in a new segment, and leaves
// the old segment without an end record. A bad sector in unused space is ignored, unless it may
// hide the proof that an invalid record had been synced.
//
// # Invariants
//
//   - There is one writer goroutine and at most one fdatasync in flight. Callbacks run in Append
//     order.
//   - After a failed write or fdatasync, no further record is acknowledged. A full file system is
//     not a failure: the rejected records leave no trace, and the log resumes when space is
//     available. The exception is a log with Config.Contiguous, which fails at the first rejected
//     record.
//   - Segments are filled with zeros in the background before use, because fdatasync is twice as
//     fast after overwriting a file as after extending it. Segment sizes grow from 1 MiB to
//     SegmentBytes, so a new log is small. With Config.Spares, removed segments are reused instead
//     (recycle.go). The bytes after the last record are then not zero, but never form a valid
//     record. The space is reserved instead of written with Config.Preallocate, and in a log without
//     spares whose batches are large (largeBatchBytes).
//   - A payload is at most MaxPayload bytes. A batch is at most maxBatchBytes, unless it consists
//     of a single record.
package log
