package release

import "fmt"

// Peer is the release information that a node presents to other nodes.
type Peer struct {
	Version string
	Levels  Range // zero for release 0.1.0
	Active  Level // the cluster's active level as known to the node, or 0
}

// preLevelVersion is the only release that predates protocol levels.
const preLevelVersion = "0.1.0"

// CheckCompatible returns nil if two nodes can work together. Otherwise it returns an error that
// explains the incompatibility and how to fix it.
func CheckCompatible(local, peer Peer) error {
	if peer.Levels.IsZero() {
		return fmt.Errorf("the peer runs %s, which is incompatible with this node's %s; stop all nodes, then start them with %s",
			preLevelVersion, local.Version, local.Version)
	}
	if !local.Levels.Overlaps(peer.Levels) {
		older, newer := local, peer
		if local.Levels.Min > peer.Levels.Max {
			older, newer = peer, local
		}
		return fmt.Errorf("the peer runs %s (protocol levels %s) and this node runs %s (levels %s), which have no level in common; first upgrade the nodes with %s to a release that supports level %d",
			peer.Version, peer.Levels, local.Version, local.Levels, older.Version, newer.Levels.Min)
	}
	if peer.Active != 0 && !local.Levels.Contains(peer.Active) {
		return unsupportedLevelError(local, peer, peer.Active, "this node")
	}
	if local.Active != 0 && !peer.Levels.Contains(local.Active) {
		return unsupportedLevelError(local, peer, local.Active, "the peer")
	}
	return nil
}

func unsupportedLevelError(local, peer Peer, active Level, outdatedNode string) error {
	return fmt.Errorf("the cluster uses protocol level %d, which %s does not support: the peer runs %s (levels %s), this node runs %s (levels %s); start %s with the newer version",
		active, outdatedNode, peer.Version, peer.Levels, local.Version, local.Levels, outdatedNode)
}
