// Package rebalance moves shards to the drives that placement selects for
// them, when drives join or leave the cluster. Data keeps its full redundancy throughout a move.
// Package repair handles lost data, and package replicaplan the metadata replicas.
//
//	survey     scans the data records of the groups that this node leads, and compares their drives
//	           with those that placement selects among all staying drives, online or not
//	relocate   copies a shard to its new drive, or rebuilds it from more than k shards if the old
//	           drive does not respond, and updates the record; the old copy is kept for a while
//	leftovers  deletes the old copies
//	reencode   rewrites data that does not have the scheme that it should have, as a new generation
//	           of shards (see docs/decisions/scheme-changes.md)
//	retire     retires a draining or lost drive once nothing references it
//
// The data records are the only persistent state. After a restart or a leader change, the next
// leader resumes from them.
//
//  1. A shard stays on its drive if placement selects that drive for any shard of the data,
//     regardless of the index. This minimizes the number of moves.
//  2. Placement includes offline and full drives, but nothing is moved to them, so a temporary
//     outage does not move shards away and back. Shards on a draining drive move to a substitute
//     drive in the meantime.
//  3. The old copy is kept for ReclaimAfter, because readers that fetched the record before the
//     swap may still use it. Two checks precede its deletion. The record must not reference the old
//     drive, since the shard may have moved back. The new drive must have the shard, since a
//     delayed sweep may have deleted it. If the process exits first, the sweep deletes the old
//     copy.
//  4. A hung drive delays only its own shards. It is skipped until it recovers (see shardmove.HungCalls).
//  5. Large groups are processed one at a time. The shards of each are moved right after its
//     survey, even if drives join or leave in the meantime.
//  6. Data that is going to be re-encoded, and data with scheme 1+0, moves only off draining drives.
package rebalance
