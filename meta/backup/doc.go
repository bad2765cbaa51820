// Package backup reads and writes metadata backups. A backup is a sequential file that holds the
// snapshot of one group, and can be read without Badger or a Raft log.
//
// # Format
//
// A backup is stored on a data drive as backup/GROUP-TIME.snapshot, where TIME is the time in its
// header. Both numbers are decimal. The name has the additional suffix ".new" until the file has
// been synced and read back. A backup that is kept permanently is named GROUP-TIME.kept.snapshot.
// Integers are little-endian.
//
//	file    magic "HFMB" | version u32 = 1 | header frame | chunk frames | an empty frame
//	frame   length u32 | checksum u64 | payload
//	header  cluster ID (16) | group u32 | time u64, in milliseconds since 1970
//	        | applied index u64 | term of that entry u64 | configuration
//
// The checksum is the seeded XXH3-64 of the payload. The seed is 0 for the header frame. For every
// other frame, it is the checksum of the header frame plus the frame's offset in the file. A frame
// is therefore valid only at its own position, and a reader can resume after a damaged frame.
//
// The chunks are the chunks of a snapshot. Each holds whole rows, in ascending order of their keys.
package backup
