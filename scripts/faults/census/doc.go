// Package census verifies the contents of the drives of a stopped cluster. It opens all drives in
// one process and lets their replicas form the Raft groups without a network. It then reads and
// verifies every shard that the data records reference, and compares the replicas of each group by
// a hash of all keys and values.
//
// The census does not rely on any server or counter. Redundancy counts as full only if the data is
// actually on the disks.
package census
