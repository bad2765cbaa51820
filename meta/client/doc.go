// Package client sends commands and queries to the metadata groups. It retries them across
// elections and converts rejections to errors with a kind. A Host locates the leader; in a cluster,
// package wire provides it.
//
// # Retries
//
// Apply encodes a command with a random request ID, and may propose it several times. It retries
// only if the previous attempt certainly did not and will not take effect, so a command is applied
// at most once regardless of leader failures. This is certain in three cases:
//
//  1. The attempt was rejected before it entered a log, because the node was not the leader or its
//     queue was full.
//  2. The leader failed after it had appended the command at a known index and term. A later leader
//     has committed an entry of its own term, and has a different entry or no entry at that index.
//  3. The leader failed or stopped responding before it reported the command's index. Either a
//     later leader has no entry with that request ID in that term, or the same leader has promised
//     to reject the ID. The command is then proposed with a new request ID.
//
// In the last two cases, the command may turn out to have been applied. Replicas cache the results
// of the latest few hundred entries, and Apply returns the cached result. The outcome remains
// unknown if the deadline expires first (kind.Timeout) or the command is too old to trace
// (kind.Unavailable). After either error, callers must assume that the command may have been
// applied.
//
// Queries have no side effects and are retried until the deadline.
package client
