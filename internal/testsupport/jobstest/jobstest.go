// Package jobstest provides the group leadership that tests of background jobs need.
package jobstest

// Leader implements jobs.Groups for a node with one object group. The function reports whether the
// node leads a group.
type Leader func(group uint32) bool

// Groups returns the number of object groups.
func (Leader) Groups() uint32 { return 1 }

// IsLeader reports whether the node leads the group.
func (l Leader) IsLeader(group uint32) bool { return l(group) }
