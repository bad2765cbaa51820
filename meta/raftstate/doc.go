// Package raftstate stores the state of a drive's replicas in its KV, caches it, and encodes it as
// snapshot chunks.
//
// # Format
//
// The integers in keys are big-endian.
//
//	key                                     value
//	'g' | range ID u64 | state machine key  the state machine's value
//	"rc" | group u32                        range ID u64 | raft ID u64 | index of the last snapshot u64
//	                                        | configuration
//	"ra" | group u32                        raft ID u64 | applied index u64 | term of that entry u64
//	                                        | [time of the last change in ms u64]
//	"rk" | group u32 | log range ID u64     a kept replica, as JSON
//	"rf" | group u32                        raft ID u64 | lost members
//
// A kept replica belongs to another history of its group. Its record has the fields group, since,
// last_change, recovery, quarantined, raft_id, range, applied, config (base64), log_range and fork.
// The range holds its state, to which its whole log was applied. If the replica had no usable state,
// the log range holds its entries instead: index u64 (big-endian) → term u64 | command. After a fork
// within one term, fork has the fields entry and checksum: the position of an entry that differs, and
// the low 32 bits of the XXH3 hash of its data in the prevailing history.
//
// If a release up to 0.5.0 has forced a quorum, "rf" lists the lost members on whose behalf the replica
// voted. Each item is a raft ID (u64), followed by one byte. The byte is 1 for a lost member, and 0
// for a placeholder, which is a member without storage that temporarily replaces a lost member.
//
// Badger's own write-ahead logs (*.mem) are empty. Data that Badger has not yet flushed to its
// tables exists only in the drive's logs. To reconstruct the state of a replica, read the keys with
// its range ID, then apply the commands in its raft log that follow the applied index.
//
// When a snapshot is not used or a replica is dropped, its range of keys is orphaned. The janitor,
// a background goroutine, deletes such ranges, at the latest after the next start.
package raftstate
