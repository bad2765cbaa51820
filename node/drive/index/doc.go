// Package index maps each shard on a drive to its location: a record in the shard log or a blob
// file. The index is stored in the drive's Badger database and is derived from the shard log, so it
// can be recovered by replaying the log from the stored position.
//
// An Op represents one shard log record: a new shard, a copy made by garbage collection, or a set
// of deletions. An Entry holds a shard and its location.
//
// # Keys and values in Badger
//
// All keys start with 's'. Integers are big endian in keys and little endian in values.
//
//	"sd" data ID 16, index 1   digest from a scrub pass, 40 bytes:
//	     0 pass u64  8 location: segment u64, offset u64  24 digest 16 (package sketch)
//	"se" data ID 16, index 1   entry, 64 bytes:
//	     0 version  1 k  2 m  3 zero  4 block length u32  8 length u64  16 blob u64
//	     24 location: segment u64, offset u64  40 origin: segment u64, offset u64
//	     56 size of the log record u32  60 zero u32
//	"sg" segment u64              live record bytes in that segment:
//	                              shards u64, deletions u64
//	"sp"                          position of the last applied record (segment u64, offset u64),
//	                              number of shards u64, next blob number u64; during a rebuild,
//	                              also the byte 1, which releases up to 0.4.0 reject
//	"sr"                          position at which an unfinished replay started:
//	                              segment u64, offset u64
//	"ss"                          the latest scrub pass, 64 bytes:
//	     0 number u64  8 number of the last complete pass u64  16 start in Unix nanoseconds u64
//	     24 next record: segment u64, offset u64  40 end of the log: segment u64, offset u64
//	     56 shards verified u64
//	"su" segment u64, offset u64, end offset u64
//	                              a range that a replay could not read; the value is empty
//	"sz"                          filler with no meaning, see package kv
//
// Unlike the other keys, the scrub keys "sd" and "ss" are not derived from the log. If they are
// lost, the next scrub pass recreates them. Releases up to 0.3.0 ignore these keys, and releases
// up to 0.4.0 ignore "sr" and "su".
//
// # Invariants
//
//   - The position is written in the same transaction as the effects of all records up to it.
//   - Ops are applied in log order. Until then, lookups are served from an in-memory overlay, so a
//     shard is visible as soon as Submit returns.
//   - Submit never blocks or reads. Callers apply backpressure by calling WaitForCapacity first.
//   - A single goroutine applies ops, batching many into one transaction. It sleeps while there are
//     none.
//
// # Copies and deletions
//
// The origin of a shard is the position of its first record, and every copy preserves it. A
// deletion at position D removes a shard whose origin precedes D. The result therefore does not
// depend on which copies still exist, or on whether a record is applied twice.
//
// During a replay, a copy whose origin precedes the start of the replay is valid only if the index
// contains the shard with that origin. Otherwise the shard has been deleted. A copy with a later
// origin is valid unless a replayed deletion covers it. An interrupted replay keeps its start when
// it resumes, because the original records of later copies may no longer exist.
//
// A copy follows the deletion of its shard only if the two were written concurrently. Such a stale
// copy is followed by a second deletion, unless the process crashed first. A replay therefore keeps
// only the most recent deletions in memory, and adds the second deletion if it is missing.
package index
