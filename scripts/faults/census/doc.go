// Package census verifies the data on the drives of a stopped cluster. It opens all drives in one
// process and runs their Raft groups without a network. It then reads and verifies every shard that
// a data record references. It also compares the replicas of each group by hashing all their keys
// and values.
//
// The check does not rely on a server or its counters. It reports full redundancy only if the data
// is actually on the disks.
package census
