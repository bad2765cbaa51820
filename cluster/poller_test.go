package cluster

import (
	"context"
	"testing"
	"time"

	"holdfast/cluster/gossip"
	"holdfast/node/client"
	"holdfast/proto/metapb"
)

// TestPollTargetsExcludeReplacedNodes covers a wiped node that restarts with a new ID at its old
// address. Polling the old ID would attribute the new node's drives to it.
func TestPollTargetsExcludeReplacedNodes(t *testing.T) {
	record := func(n gossip.Node) *metapb.Node {
		return &metapb.Node{Id: n.ID[:], PeerAddress: n.PeerAddress, Storage: true}
	}
	self, wiped := newStorageNode("self", "z"), newStorageNode("self before", "z")
	wiped.PeerAddress = self.PeerAddress
	other, old, away := newStorageNode("other", "z"), newStorageNode("other before", "z"), newStorageNode("away", "z")
	old.PeerAddress = other.PeerAddress
	ask := func(context.Context, string) (client.Report, error) { return client.Report{}, nil }
	s := &directoryState{
		d:      &Directory{cfg: DirectoryConfig{Self: self, Poll: ask, Now: time.Now}},
		layout: &metapb.ClusterLayout{Nodes: []*metapb.Node{record(self), record(wiped), record(other), record(old), record(away)}},
		// Gossip takes a second or two to detect that this node's predecessor is dead.
		members: []gossip.Member{{Node: other, Alive: true}, {Node: wiped, Alive: true}},
	}
	all := s.pollTargets()
	if _, ok := all[other.ID]; !ok || len(all) != 2 {
		t.Errorf("poll targets = %v", all)
	}
	if _, ok := all[away.ID]; !ok {
		t.Error("a node missing from gossip is no longer polled")
	}
}
