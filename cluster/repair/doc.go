// Package repair rebuilds lost shards, and deletes shards that are no longer
// needed. It has six parts, which run on cluster/jobs. The reaper, the scrub and the sweep are
// separate jobs, and the other parts are the tasks of the repair job:
//
//	reaper    deletes the shards of data on the garbage lists. It waits for Config.ReclaimAfter, so
//	          that pending reads can start, and then for up to a day until all reads have finished
//	worker    takes data IDs from the repair queues, checks all k+m shards, rebuilds the missing
//	          ones on the drives that package planner selects, and swaps them in
//	scrub     has each drive verify its shards in order, and compares the shards of each data ID
//	sweep     deletes shards that two queries, a grace period apart, show to be unreferenced
//	monitor   marks drives as lost when they have been offline for too long
//	rollback  starts a scrub after the metadata has been restored from an older copy
//
// No two nodes of a cluster do the same work. The leader of a group processes its queues, and
// passes batches of repairs to other nodes if the queue is long (sharing.go). Each node
// scrubs its share of the groups and sweeps its own drives. The leader of the system group marks
// drives as lost.
//
// The worker merges the queues of its groups in write order and splits them into batches
// (round.go). Each drive reads its part of a batch in disk order. The shards of lost drives are
// rebuilt in the same pass that checks the surviving shards (batch.go). Data with the most missing
// shards is repaired first (survey.go).
//
// The worker processes the queues for a few seconds at a time, so a rebuild that takes days does
// not delay other work. The queues are fed by incomplete writes, readers, the scrub, and the scan of
// package rebalance, which finds the data of lost drives. The scrub and the sweep save
// their positions in the system group and resume after a restart.
//
// All parts build on one primitive: moving shard i of data ID d from drive a to drive b. They are
// idempotent. Concurrent repairs of the same data waste work but are safe, because a swap is
// conditional on the record that its proposer read, and a rebuilt shard is identical to the lost
// one.
//
// A shard that is rebuilt from exactly k others cannot be verified, and is corrupt if any source is
// corrupt. Only this package performs such rebuilds. It first waits up to Config.RepairAfter, but
// at most maxVerificationWait, for offline drives that could supply another shard. After that,
// restoring redundancy takes priority, even though a drive that returns later may be outvoted.
//
// Nothing is deleted on incomplete information. If a group or drive is unreachable, the step is
// aborted.
//
// A hung drive blocks only the operations issued to it. Callers time out, and skip the drive until
// those operations return (see shardmove.HungCalls).
package repair
