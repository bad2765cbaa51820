package wire

import (
	"holdfast/internal/id"
)

// Node describes another node in the cluster.
type Node struct {
	ID      id.Node
	Address string // host:port of its gRPC server
	// Alive is a hint. Among the nodes that might lead a group, live ones are tried first.
	Alive bool
	// Removed is set for a node that an operator removed, but whose replicas may be needed until
	// they are rebuilt.
	Removed bool
}

// Peers maps drives to nodes. The cluster directory implements it. Its methods are called for every
// batch of messages and must be cheap.
type Peers interface {
	// NodeOf returns the address of the node that holds a drive.
	NodeOf(drive id.Drive) (address string, ok bool)
	// Nodes returns the other storage nodes in no particular order. The slice must not be modified.
	Nodes() []Node
	// Changed returns a channel that is closed when the results of the other methods change.
	Changed() <-chan struct{}
}
