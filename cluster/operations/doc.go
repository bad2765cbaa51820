// Package operations implements the administrative operations of a cluster. It is independent of HTTP:
// package api/admin exposes it, just as api/s3 exposes package object.
//
//	Status     reports nodes, drives, groups, redundancy and background work
//	Drain      empties drives; Undrain cancels a drain; Remove takes drives out of the cluster
//	Rebalance  pauses, resumes or rate-limits data movement, as cluster-wide settings
//	Scrub      verifies all data now
//	Secret     rotates the cluster secret and reports which nodes have the new one
//	Service    reports a node's own state to its peers, so that any node can report on all
//
// # Invariants
//
//   - Every decision is stored in the system group. An Operator holds no state except for reporting
//     scrub progress, so any node can continue an operation that another one started.
//   - A change is applied only if the state it was based on still holds. Changes are idempotent.
//   - A change that would leave too few drives for the data, or a group without a quorum, fails
//     with a RejectedError that gives the numbers and an alternative. Concurrent changes cannot
//     bypass this check, because each is rechecked after it is applied and undone if necessary. An
//     irreversible change, such as marking a drive as lost, is applied only if the layout is
//     unchanged since the check.
//   - Unreachable drives are marked as lost without a warning only if their count, or a scan of all
//     metadata, proves that no data depends on them.
//   - Stats exclude the nodes that do not respond. Status lists those nodes.
package operations
