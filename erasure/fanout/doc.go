// Package fanout writes and reads erasure-coded data on many drives concurrently. It deals with
// data IDs, schemes and drives, and knows nothing about buckets, keys or plaintext.
//
// # Put
//
//	caller's goroutine          encoder            one goroutine per shard    inspector (optional)
//	read stripe n+1 from src ─► encode stripe n ─► write block of stripe n    hash what was read
//	directly into k blocks      m parity blocks    … commit (fsync)
//
// Data that fits in one stripe is read and encoded before any drive is contacted, and needs no
// encoder or inspector goroutine. It still uses one goroutine per shard, so that the commits wait
// for their disks in parallel.
//
//  1. Put succeeds only if at least K+Margin shards are durable. On failure it deletes the shards
//     from all drives that respond within the grace period. Shards that are committed later are
//     deleted when their commit completes. If a drive never responds, its shard is left for the
//     orphan sweep.
//  2. A spare replaces a drive that is missing or fails before it has written a stripe. For
//     single-stripe data, a spare also replaces a drive that fails later. Otherwise the shard is
//     lost and the other shards continue.
//  3. A drive lags if it is slower than a quorum of the other drives. A write waits for lagging
//     drives for a total of slowDriveGrace plus slowDriveGraceFraction of the write's duration.
//     Once enough shards are durable, it waits at most maxCommitGrace. After that the drive is
//     abandoned and its shard is reported as missing. If the shard commits later and nothing
//     references it, the sweep deletes it. At most M-Margin drives can be abandoned.
//  4. A write keeps the memory for one stripe until the write finishes, so it never waits for
//     another write. A block that an abandoned drive still holds is not reused. A drive that holds
//     maxStuck such blocks is skipped.
//  5. Padding is always zero, regardless of the previous contents of the buffers.
//  6. The caller's goroutine reads exactly Length bytes from src. An error from src aborts the
//     write, even if it is returned together with the last bytes.
//  7. With KeepPartial, a write that loses its quorum to unreachable drives continues while K shards
//     remain. It still fails, but the caller can read the data back (see PartialError).
//
// # Get
//
//	stripe n:   read the wanted spans ─► all arrived: pass them to the sink
//	            on an error, corruption or delay (hedging): read the range that covers all wanted
//	            spans from other shards until K have it ─► decode ─► pass the result to the sink
//	stripe n+1: is fetched while the sink processes stripe n
//
// Reads follow these rules:
//
//  1. Only the requested ranges of the affected blocks are read. Drives verify whole blocks and
//     check the shard's geometry against the request, so a stale, swapped or corrupt shard causes
//     an error instead of bad data.
//  2. Unreachable drives are not contacted. An error immediately triggers a read from another
//     shard. A slow read does so after the hedge delay, which is the smaller of two values. The
//     first is the median of the drives' expected latencies (mean plus four deviations), clamped to
//     fixed limits. The second is three times as long as half of the stripe took to arrive. Each
//     shard is tried once per stripe, so there are at most M extra reads.
//  3. Get does not wait for a late read, but lets it run for up to hedgeMax to measure the drive's
//     latency. A drive that is much slower than the median is tried last, except for occasional
//     background probes. A drive with maxStuck late reads outstanding is also tried last.
//  4. A corrupt block only lowers the priority of its shard. A stripe is readable as long as any K
//     of its blocks are readable.
//  5. A read holds one stripe, or two if memory is plentiful. If the sink takes longer than
//     stallTimeout for a stripe, the read releases everything except the block that the sink is
//     using, and continues one sealed chunk at a time. This keeps slow clients from starving other
//     clients.
//
// GetVerified reads and compares all shards instead. It is the source for re-encoding.
//
// # Hard disks
//
// Hard disks get longer timeouts, so that a busy disk is not mistaken for a slow drive. If any
// shard of a request is on a hard disk, the write grace period and the hedge delay limits are
// increased (see rotationalGrace). The hedge delay also restarts whenever the disk completes
// another read. Get passes the end of its range to the drives as a hint, so that they can read
// several blocks per seek.
//
// # Errors
//
// An error has kind Unavailable if the operation could succeed once unresponsive drives return, and
// Corrupt if it could not. It has kind Full if all failed drives are full, and Canceled if the
// context is done.
package fanout
