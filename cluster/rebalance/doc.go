// Package rebalance scans the data records of the groups that this node leads, and asks package
// planner what each of them needs. It hands rebuilds to package repair, and carries out moves and
// re-encodings itself. Data keeps its redundancy throughout.
//
//	scan       decides when a group is surveyed and when it is worked on
//	survey     counts the work in a group, and queues its rebuilds; it writes no shard
//	work       starts the moves and re-encodings of a group, the urgent ones first
//	space      tracks the space that those steps use and free, before the drives report it
//	relocate   copies a shard to its new drive, or rebuilds it from more than k shards if the old
//	           drive does not respond, and updates the record; the old copy is kept for a while
//	reencode   rewrites data with another scheme, as a new generation of shards (see
//	           docs/decisions/scheme-changes.md)
//	leftovers  deletes the old copies
//	retire     retires a draining or lost drive once nothing references it
//
// The data records are the only state that matters. A long scan also saves its position, so that it
// continues after a restart or a change of leader.
//
// The old copy of a moved shard is kept for ReclaimAfter, because readers that fetched the record
// before the swap may still use it. Two checks precede its deletion. The record must not reference the
// old drive, since the shard may have moved back. The new drive must have the shard, since a delayed
// sweep may have deleted it. If the process exits first, the sweep deletes the old copy.
//
// A hung drive delays only its own shards. It counts as offline until it recovers (see
// shardmove.HungCalls).
//
// # Generations
//
// Each attempt to re-encode data reserves a generation. The number has 16 bits, so it wraps around
// only after more than a year of failed attempts. The three spare bits of the shard index would
// wrap around after eight.
//
// The reservation also prevents a race with the sweep, which cancels it before deleting the shards
// of a reserved generation. An attempt that was paused for a long time therefore cannot switch the
// record to shards that no longer exist. If the outcome of a SwapLayout command is unknown, the new
// shards stay, and the sweep deletes them only if the command was not applied.
//
// After a forced recovery from a stale replica, a record may reference a generation that has been
// deleted. The sweep therefore deletes the shards of other generations only if at least k shards of
// the referenced generation exist.
package rebalance
