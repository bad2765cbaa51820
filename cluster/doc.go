// Package cluster tracks the nodes and drives of a cluster and chooses drives for shards. The
// placement algorithm is a pure function in package placement; this package supplies it with the
// state of the drives.
//
// # Concepts
//
// The layout is stored in the system group. It lists the nodes and drives, their intended states,
// and the cluster settings. A View combines the layout with live information: gossip (package
// gossip) reports which nodes are alive, and every storage node is polled for its drives every few
// seconds. Each node has a Directory, which keeps the View up to date and maintains the routes to
// the drives.
//
// A link is the network between two nodes. Each poll and its response carry the broken links of the
// sender, so every View has the links of the whole cluster. A path is the way in which this node
// connects to another one: directly, with small packets, or through a relay. A failed poll,
// connection or transfer starts a search for a path that works. All calls use the path, so the
// layers above see a node that is either reachable or not.
//
// # Invariants
//
//  1. A published View is immutable, so it can be used without a lock.
//  2. A drive exists only if it is in the layout. It is located on the node that reports it or, if
//     no node does, on the node recorded in the layout.
//  3. A drive is alive if its node is alive and does not report the drive as offline. A node is
//     considered dead after two consecutive failed polls. If gossip declares it dead, it is polled
//     immediately and one failure is enough. A node that announces its shutdown is considered dead
//     without a poll.
//  4. Routes to drives do not depend on the layout. The layout is stored in a Raft group, and a
//     cluster that has just started needs the routes to elect that group's leader.
//  5. A path is abandoned only if another one works, and a relay never uses another relay.
package cluster
