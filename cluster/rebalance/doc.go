// Package rebalance brings shards and metadata replicas to where placement wants them: onto a drive that
// has joined, off one that is to leave. Redundancy is full before, during and after a move; what is lost is
// the business of package repair.
//
//	survey     walks the data records of the groups led here and compares the drives of each with those that
//	           placement would choose among all that stay, alive or not
//	relocate   copies shard i from drive a to drive b (or rebuilds it from more than k, where a does not answer),
//	           swaps the drives in the record, and leaves the old shard for a while
//	leftovers  deletes what was left behind
//	replicas   moves replicas of the groups led here, one at a time
//	retire     retires a drive that was to leave, or was lost, when nothing names it any more
//
// The records are the only state: when a process ends, or a group gets another leader, the next leader continues
// from them.
//
//  1. A shard stays if placement wants its drive for any shard of the data, whatever its index. So no more moves
//     than necessary.
//  2. Placement counts drives that are down or full, too, but nothing is moved to them. So an absence moves nothing
//     away and back. Shards that must leave a drive go to another one meanwhile.
//  3. The old shard is deleted after ReclaimAfter, not at once: readers that looked the record up before
//     the swap may still read there. The group is asked that the record does not name it (it could have gone
//     back), and the drive that it names that the shard is there (a sweep that was held up may have
//     deleted it). If the process ends first, the sweep finds the old shard.
//  4. A replica moves only in a group that is whole, and for one of three reasons: its drive is to leave, the move
//     spreads the group further, or its drive has at least two replicas more than the other. The last two lead only to
//     drives that placement wants for the group, so these moves come to an end.
//  5. If a former leader began a move and the learner exists, the move is completed, unless it would make the drives
//     less level. The group's leader removes a learner that no move needs any more.
//  6. A drive that hangs holds up its own shards alone: it is passed over until it lets go (upkeep.Held).
//  7. Large groups take turns: each has its shards moved right after its survey, also if drives come and go meanwhile.
package rebalance
