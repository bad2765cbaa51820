package operations

import (
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

// UnconfirmedReplacements takes the data directories that were empty when the local node started,
// and returns those that must not be formatted without an operator's confirmation.
//
// An empty directory may be the mount point of a disk that is not mounted, and mounting the disk
// hides the shards that were written there. Drives are therefore replaced automatically only if the
// scheme tolerates the loss of all missing drives. That includes the drives of other nodes, which may
// be making the same decision. It excludes drives that an operator has removed, or abandoned with
// the revive command.
func UnconfirmedReplacements(view *cluster.View, empty []string, abandoned []id.Drive) (unconfirmed []string) {
	cs := &clusterState{DriveSet: shardmove.NewDriveSet(withStandaloneNode(view))}
	var all []placement.Candidate
	missing := map[id.Drive]bool{}
	for _, d := range cs.filterDrives(func(d *cluster.DriveView) bool { return !d.Metadata && d.State != metapb.Drive_RETIRED }) {
		all = append(all, placement.Candidate{ID: d.ID, Zone: d.Zone, Node: d.Node, Weight: float64(max(1, d.CapacityBytes)), Healthy: true})
		if d.Removed || slices.Contains(abandoned, d.ID) {
			continue
		}
		missing[d.ID] = !d.Alive
		i := slices.IndexFunc(empty, func(path string) bool { return drive.RootDir(path) == drive.RootDir(d.Status.Path) })
		if i >= 0 && cs.wasOnLocalMachine(d) {
			// A disk that has been mounted since the start still counts, because the others may follow.
			missing[d.ID], unconfirmed = true, append(unconfirmed, empty[i])
		}
	}
	if len(unconfirmed) == 0 {
		return nil
	}
	spread := placement.ComputeSpread(all, view.Scheme.Shards(), view.Scheme.M)
	shape := cs.limitedShape(view.Scheme, spread.MaxOnNode, spread.MaxInZone)
	if shape.tolerance(driveDomain, func(d *cluster.DriveView) bool { return missing[d.ID] }, damage{}) >= 0 {
		return nil
	}
	return unconfirmed
}

// wasOnLocalMachine reports whether d belongs to the local node or to its predecessor. A node whose
// directories are all empty has a new ID, and is recognized by its name or address.
func (cs *clusterState) wasOnLocalMachine(d *cluster.DriveView) bool {
	owner := cs.nodeByID(d.Node)
	return owner != nil && slices.ContainsFunc(cs.View.Nodes, func(n cluster.NodeView) bool {
		return n.Local && (n.ID == owner.ID || !d.Alive && (n.Name == owner.Name || n.PeerAddress == owner.PeerAddress))
	})
}
