// Package disk provides read-only access to the drives of a stopped cluster.
//
// It is implemented from FORMATS.md and shares no code with the packages that operate a live drive
// (node/drive, meta/replica). This shows that the documented formats are sufficient to read the
// data. Files are read block by block and never mapped, so damage costs only the affected blocks.
//
// # Terms
//
//	drive     a data directory                                  Drive
//	replica   a drive's copy of a metadata group                Replica
//	record    a key-value pair in a group's state machine       Replica.Walk, Replica.Get
//	command   a Raft log entry not yet applied to the records   Replica.Commands
//	shard     an erasure-coded piece of a data ID               Drive.Shards, Shard.ReadBlock
//
// # Unclean shutdown
//
// After a crash, the database tables hold only a prefix of the writes. The remaining writes are in
// the drive's own logs, which are synced. Open recovers shards from the shard log, and
// Replica.Commands reads commands from the Raft log. Package history interprets the commands.
package disk
