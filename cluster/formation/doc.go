// Package formation creates a new cluster from its first storage nodes, using a two-phase commit:
//
//	hello    Every node contacts all --join addresses and any addresses it learns from peers.
//	propose  Once --expect nodes are reachable, the node with the lowest ID becomes coordinator.
//	         It creates a Plan (cluster ID, nodes, drive IDs, scheme), persists it and sends it out.
//	accept   A node accepts only one plan at a time, and persists it before responding.
//	commit   When all nodes have accepted, the coordinator persists the commit and notifies them.
//	         A node that was down can learn the outcome from any other node.
//	abort    If a node rejects the plan or does not respond, the plan is aborted and retried.
//
// A node that discovers an existing cluster before it has accepted a plan joins that cluster
// instead.
//
// # Invariants
//
//  1. A plan is committed once its coordinator has persisted the commit, which happens only after
//     every node in the plan has persisted its acceptance.
//  2. A node that has accepted a plan is bound by it until the coordinator reports an abort or any
//     node reports a commit. Responses to requests sent before the acceptance are ignored, because
//     they may be stale.
//  3. No plan is proposed while the number of unreachable --join addresses is at least --expect,
//     because the nodes at those addresses may already have formed a cluster.
//  4. A set of fewer than 2 × --expect nodes therefore forms at most one cluster, regardless of
//     crashes. An interrupted formation resumes on the next start.
//
// # Files
//
// Every data directory contains two JSON files:
//
//	node.json     format 1, the node's ID. The node uses the ID found in a majority of the copies.
//	forming.json  format 1, a formpb.Saved message. The copy with the highest sequence wins.
package formation
