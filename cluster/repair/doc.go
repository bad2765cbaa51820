// Package repair rebuilds what was lost, and deletes what is not needed any more.
//
//	reaper    deletes the shards of data on the groups' garbage lists: after Config.ReclaimAfter, in which a
//	          request that has found the version begins to read it, and when no request reads it any more, or after a day
//	worker    takes data IDs from the groups' repair queues, from lost drives and from the scrub,
//	          looks at all k+m shards, rebuilds what is missing and swaps it in
//	scrub     has the drives verify every shard of the groups' data, and compares the shards with each other
//	sweep     deletes shards that no group knows: asked twice, a grace period apart
//	replicas  moves metadata replicas off lost drives
//	watch     gives up drives that are absent for too long
//
// In a cluster, the node that leads a group works its queues. Each node scrubs its share of the groups, and sweeps its own
// drives. The node that leads the system group gives drives up. So no two nodes do the same work.
//
// The worker gives the groups turns of a few seconds, so that a rebuild of days holds up nothing else. Data of a lost drive that no other
// drive can take is counted, and is neither queued nor read until one can. The scrub and the sweep save their positions in the system
// group, and go on there after a restart.
//
// All of them are queues in front of the one primitive "shard i of data ID d from drive a to drive
// b". All are idempotent: two processes that do the same at once waste work and harm nothing,
// because a swap is conditional on what its proposer saw and a rebuilt shard equals the lost one.
//
// With exactly k shards to read, a rebuilt shard cannot be verified, and a wrong source would make it wrong. So only repair does that, and waits for absent
// drives, which may bring more shards, but no longer than Config.RepairAfter. Then redundancy counts more, even if a drive that returns later
// is outvoted.
//
// Nothing is ever deleted for want of evidence: an unreachable group or drive stops the step.
//
// A drive that hangs holds up what it was asked, and nothing else: who waits for it gives up after a while, and
// passes it over until it lets go (upkeep.Held).
package repair
