// Package raftlog encodes the records of a drive's raft log, replays them after a start, and
// implements raft.Storage on top of them.
//
// # Format
//
// All records have kind 1. The payload is a sequence of sections. Integers are little endian.
//
//	section: flags u8 | group u32 | raft ID u64 | the parts selected by flags, in this order
//	  1  base:    index u64 | term u64       the log of this replica restarts after this entry
//	  2  config:  length u32 | configuration as of the base
//	  4  hard:    term u64 | vote u64 | commit u64
//	  8  entries: count u32 × (type u8 | term u64 | index u64 | length u32 | data)
//	              type and data are as in Raft; the data of a normal entry is a metapb.Command
//	  16 dead:    tombstone: this raft ID and all lower ones must not run on this drive again
//	  32 lost:    with 16: the replica's log or state was lost
//
//	configuration: version u8 = 1 | next raft ID u64 | members u32 × (raft ID u64 | drive 16)
//	               | voters | learners | outgoing voters | next learners (each u32 × raft ID u64)
//	               | leave automatically u8
//	               version 2, used only if the group has standbys, adds: | standbys u32 × raft ID u64
//	               version 3, used once the group has a lineage, adds to version 2: | lineage
//
// A later section normally replaces the earlier sections of the same replica. However, rewriting a
// replica's Raft state can take several records, and the old records must stay valid until the
// rewrite is complete. Therefore, if a base refers to an entry that is already in the log, only the
// entries up to that entry are dropped. Likewise, appending an entry that is already in the log has
// no effect.
//
// After the log has been truncated, the first remaining section of a replica may have no base. Its
// entries then start at or before the applied index in the KV. A new group starts on each of its
// drives with a base of index 1 and term 1, and with its configuration.
//
// One record can hold sections of several replicas. After a clean shutdown, the log is not
// replayed, because the drive has stored a summary of it.
package raftlog
