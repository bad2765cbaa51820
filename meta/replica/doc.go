// Package replica runs the Raft replicas of the metadata groups on the drives of one process, using
// go.etcd.io/raft. Package fsm implements the state machine, and package client routes and retries
// requests. Packages raftlog and raftstate define what a replica stores, and package raftgroup the
// configuration and status of a group.
//
// # Terminology
//
// A group is one Raft group. Each member of a group is a replica that has a raft ID and is stored
// on one drive. Raft IDs start at 1 in each group and are never reused.
//
// A Host runs the replicas on all drives of a process. Drives can be added and removed while it
// runs. Each drive has three goroutines: the loop drives Raft for all replicas on the drive, the
// applier applies committed entries, and the janitor deletes obsolete data.
//
// The log is the drive's raft log (node/drive/log), and the KV is the drive's Badger database. A
// range is the set of keys in the KV that holds the state of one replica.
//
// # Invariants
//
//  1. A loop waits for the disk in only two cases. It reads entries that are no longer cached,
//     after a restart or when a follower is far behind. It also blocks in Log.Append while the
//     log's queue is full (log.Config.QueueBytes).
//  2. In each iteration, the loop empties its inbox, steps all groups, and sends the messages that
//     do not depend on a write. It then appends one log record with the entries and hard states of
//     all groups. Several records can be in flight, and the log combines them into one fdatasync.
//  3. A message that depends on a record is sent only when the record is durable. The log's
//     goroutine sends messages for other drives. Messages for the drive's own replicas go through
//     the inbox.
//  4. A change to the commit index alone is written at most once per heartbeat interval.
//     After a restart, the
//     commit index is at least the applied index, and the leader supplies the current value.
//  5. The effects of an entry and the applied index are written in the same KV transaction. A
//     transaction holds as many entries as fit, from any group. Proposers get their results only
//     after it commits.
//  6. Before a read, leadership is confirmed by the members in this process if they form a quorum
//     (localquorum.go), and otherwise by ReadIndex. Each group has at most one ReadIndex request in
//     flight, and reads that arrive in the meantime share the next one. A read runs in one KV
//     transaction on the caller's goroutine.
//  7. Every request completes exactly once. If the leader steps down, the term changes, the loop or
//     the host stops, or a queue is full, the caller gets an error that indicates whether the
//     request can still take effect. Host.ResolveOutcome resolves the uncertain cases (see
//     UnknownOutcomeError).
//  8. Every queue is bounded: the inbox (maxPending, maxQueuedBytes), the uncommitted tail,
//     messages and bytes in flight, cached entries (CacheBytes) and entries in the log
//     (KeepEntries, LogBytes).
//  9. A failed write or fdatasync, a KV error or a panic in the Raft library takes the drive
//     offline. Replicas on other drives then forget the leaders on that drive and campaign
//     immediately, in rank order. They do the same when a drive is removed, after its leaders have
//     tried to transfer leadership. A hung disk returns no error, so a leader also transfers
//     leadership if it stops applying committed entries, if its node responds slowly (latency.go),
//     or if its disk is slower than those of its followers (slowdisk.go). The last two kinds of
//     transfer back off if they recur (backoff.go).
//  10. Any goroutine other than the loop, the applier and the janitor must hold the loop's gate
//     while it uses the drive. This guarantees that the drive is unused when RemoveDrive returns.
//
// # Durability
//
// The log retains every record that it reported as durable, or else reports corruption. After a
// crash, the KV retains only the transactions that it had flushed, and loses all later
// transactions. A replica therefore consists of its state in the KV plus the log entries after its
// applied index. This leads to the following rules:
//
//   - The log is truncated only up to the entries that the KV has flushed. Idle replicas that still
//     depend on older segments first rewrite their Raft state at the end of the log.
//   - A snapshot is acknowledged only after it has been installed and flushed. Until then, the log
//     retains the replica's earlier Raft state.
//   - If a replica's log is corrupt or missing, or ends before the applied index in the KV, the
//     replica does not start, because the record of a vote may have been lost. A tombstone for its
//     raft ID is written to a new log on the drive. The replica's state stays in the KV until
//     MoveReplica creates a replacement.
//   - If a replica's log is intact but its state is lost, it continues as the same member. It votes
//     and accepts entries, but cannot lead. The leader sends it a snapshot, and it then applies the
//     later entries from its own log. Without a leader, the snapshot comes from a candidate or a
//     standby, or an operator restores it from a stored copy (restore.go).
//   - An empty replica is created only in response to a heartbeat that identifies the recipient as
//     a learner without any entries. This prevents a replica whose data was erased from rejoining
//     the group with no record of its earlier votes.
//   - If a replica is lost, or its state is invalid although the KV tables are intact, a control
//     message is sent to the leader, which may be in another process (see Control). The replica
//     must then be replaced by calling MoveReplica.
//
// # Histories
//
// Drives can be copied, restored from snapshots, or return after a recovery that abandoned them. A
// replica therefore processes only messages from its own history (admission.go), and does not lead
// while another replica is ahead of it (election.go). A replica of another history is stopped and
// kept (kept.go). Package history defines the rules.
//
// # Snapshots
//
// The sender reads its range, applied index and configuration in one KV transaction, and streams
// the rows in chunks. Each row is: key length u32 | value length u32 | key | value. The last row
// has no key. Its value is the number of rows (u64) and the XXH3 of all preceding rows (u64).
//
// The receiver writes the rows under a new range ID and passes the snapshot message to Raft. If
// Raft accepts it, one transaction installs the range, the applied index and the configuration, and
// is then flushed. Otherwise the range is deleted. The receiver rejects a snapshot that would not fit
// on its drive. The message's reject hint holds a lower bound of the size, or 0 if it is unknown.
//
// A member that returns from an outage usually needs no snapshot, because the other members retain
// the entries that it has missed (absence.go).
//
// # Leaders
//
// Once per second, and immediately on a request to step down, a leader checks whether another
// member should lead its group (leadership.go). A group is stable if it has a leader, is not in a
// joint configuration, and all voters are responsive, have their state and know the current
// membership (GroupStatus.Stable, MemberStatus.Ready).
//
// A snapshot and the catch-up after it have no time limit as long as they make progress
// (transfer.go). During that time, the leader transfers leadership only if it has to. It cancels
// the snapshot if it loses leadership or the member leaves the group. The log retains the entries
// written in the meantime, up to limits that grow with the amount of snapshot data copied
// (loop.logSizeLimit).
//
// # Membership
//
// MoveReplica runs on the leader's host. It adds a learner, waits for it to catch up, and swaps it
// for the old replica in one joint configuration change. If both are on the same drive, creating
// the learner drops the old replica. The other members must therefore have a quorum, both when the
// learner is added and when it is created. During that time the old replica is reported as lost. It
// is never dropped while it is the leader.
//
// When a configuration change adds a raft ID, its context holds the drive of the new member. Every
// replica ignores a change that adds an ID that was already assigned. A removed replica keeps
// voting, because members that have not yet learned of the change may need its vote. It deletes
// itself when the leader notifies it that a quorum has learned of the change.
//
// The leader makes sure that its group leaves a joint configuration. If the leader changes during a
// move, the caller runs MoveReplica again on the new leader, which resumes with the existing
// learner. If the move is no longer wanted, the caller runs CancelMove. The leader also removes a
// learner that no move has used for 30 seconds.
//
// A sole voter has no peer to transfer leadership to. It therefore enters an explicit joint
// configuration with the learner and transfers leadership while in that configuration. The new
// leader then completes the change.
//
// SetRole adds or removes one voter at a time, and also adds and removes standbys. A standby is a
// permanent learner whose writes are batched (standby.go). When a configuration change creates a
// standby, its context ends with an extra byte with the value 1.
package replica
