// Package raftgroup defines the configuration of a metadata group, and the status of its members
// and replicas. It does no I/O.
package raftgroup
