package wire

import (
	"holdfast/internal/id"
)

// Node describes another node in the cluster.
type Node struct {
	ID      id.Node
	Address string // host:port of its gRPC server
	// Alive reports whether the node appears to be running. It is only a hint, used to try live
	// nodes first when searching for a group's leader.
	Alive bool
	// Removed is set if an operator has removed the node. Its replicas may still be needed until
	// they have been rebuilt elsewhere.
	Removed bool
}

// Peers maps drives to nodes. It is implemented by the cluster directory. Its methods must be
// cheap, because they are called for every batch of messages.
type Peers interface {
	// NodeAddress returns the address of the node that holds a drive.
	NodeAddress(drive id.Drive) (address string, ok bool)
	// Nodes returns the other storage nodes in no particular order. The slice must not be modified.
	Nodes() []Node
	// Changed returns a channel that is closed when the results of the other methods change.
	Changed() <-chan struct{}
}
