package operations

import (
	"context"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// clusterState is the snapshot of the cluster on which an operation is based.
type clusterState struct {
	*shardmove.DriveSet
	groups        []raftgroup.GroupStatus
	replicaDrives []raftgroup.DriveStatus // set only by cachedState
	advice        map[id.Drive]string     // operator advice for drives that failed to open
	// usage holds the amount of data stored with each scheme. It is empty unless the operation has
	// queried it.
	usage shardmove.SchemeUsage
	// data describes the redundancy of the stored data. It is nil unless the operation has inspected it.
	data *storedData
}

// latestState reads the current layout from the system group, and combines the layout with the
// liveness information in the View.
func (o *Operator) latestState(ctx context.Context) (*clusterState, error) {
	a, err := o.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
	if err != nil {
		return nil, err
	}
	l := a.GetLayout()
	if l.GetCluster() == nil {
		return nil, kind.New(kind.Unavailable, "operations: the cluster is not formed yet")
	}
	v := withStandaloneNode(mergeLayout(*o.cfg.Layout.View(), l))
	return &clusterState{DriveSet: shardmove.NewDriveSet(v), groups: o.cfg.Groups.Status(ctx).Groups}, nil
}

// cachedState returns the cluster state from this node's View, which may be slightly stale.
func (o *Operator) cachedState(ctx context.Context) *clusterState {
	view, status := withStandaloneNode(o.cfg.Layout.View()), o.cfg.Groups.Status(ctx)
	return &clusterState{DriveSet: shardmove.NewDriveSet(view), groups: status.Groups, replicaDrives: status.Drives}
}

// withStandaloneNode returns a view in which every drive that has no node is assigned to the only
// node in v. This is needed because a standalone server does not record its node in the layout.
func withStandaloneNode(v *cluster.View) *cluster.View {
	hasNoNode := func(d cluster.DriveView) bool { return d.Node == id.Node{} }
	if len(v.Nodes) != 1 || !slices.ContainsFunc(v.Drives, hasNoNode) {
		return v
	}
	c := *v
	c.Drives = slices.Clone(v.Drives)
	for i := range c.Drives {
		if hasNoNode(c.Drives[i]) {
			c.Drives[i].Node = v.Nodes[0].ID
		}
	}
	return &c
}

// mergeLayout returns a copy of v that is updated with the given layout. The layout may be newer
// than v.
func mergeLayout(v cluster.View, layout *metapb.ClusterLayout) *cluster.View {
	v.Version, v.Settings = layout.Version, layout.Settings
	v.SetCluster(layout.Cluster)
	v.Nodes, v.Drives = slices.Clone(v.Nodes), slices.Clone(v.Drives)
	for _, n := range layout.Nodes {
		name, err := id.FromBytes[id.Node](n.Id)
		if err != nil {
			continue
		}
		i := slices.IndexFunc(v.Nodes, func(x cluster.NodeView) bool { return x.ID == name })
		if i < 0 {
			v.Nodes = append(v.Nodes, cluster.NewNodeView(name, n))
			i = len(v.Nodes) - 1
		}
		v.Nodes[i].State, v.Nodes[i].Removed = n.State, n.Removed
	}
	for _, d := range layout.Drives {
		name, err := id.FromBytes[id.Drive](d.Id)
		if err != nil {
			continue
		}
		i := slices.IndexFunc(v.Drives, func(x cluster.DriveView) bool { return x.ID == name })
		if i < 0 {
			view := cluster.DriveView{ID: name, Zone: d.Zone, Metadata: d.Metadata, CapacityBytes: int64(d.CapacityBytes)}
			view.Node, _ = id.FromBytes[id.Node](d.Node)
			view.Status.ID, view.Status.Path, view.Status.TotalBytes = name, d.Path, int64(d.CapacityBytes)
			v.Drives = append(v.Drives, view)
			i = len(v.Drives) - 1
		}
		v.Drives[i].State, v.Drives[i].Removed = d.State, d.Removed
	}
	return &v
}

func (cs *clusterState) nodeByID(n id.Node) *cluster.NodeView {
	for i := range cs.View.Nodes {
		if cs.View.Nodes[i].ID == n {
			return &cs.View.Nodes[i]
		}
	}
	return nil
}

// nodeName returns a node's display name, or its short ID if it has no name.
func (cs *clusterState) nodeName(n id.Node) string {
	if v := cs.nodeByID(n); v != nil && v.Name != "" {
		return v.Name
	}
	return n.String()[:shortIDLen]
}

// nodeDrives returns the drives of a node.
func (cs *clusterState) nodeDrives(n id.Node) (drives []*cluster.DriveView) {
	for i := range cs.View.Drives {
		if d := &cs.View.Drives[i]; d.Node == n {
			drives = append(drives, d)
		}
	}
	return drives
}

// filterDrives returns the drives for which match returns true.
func (cs *clusterState) filterDrives(match func(d *cluster.DriveView) bool) (drives []*cluster.DriveView) {
	for i := range cs.View.Drives {
		if d := &cs.View.Drives[i]; match(d) {
			drives = append(drives, d)
		}
	}
	return drives
}

// candidates returns the placement candidates that are neither leaving the cluster nor excluded.
func (cs *clusterState) candidates(excluded map[id.Drive]bool) []placement.Candidate {
	return cs.Candidates(func(d id.Drive) bool { return cs.Disposition(d) == shardmove.Staying && !excluded[d] })
}

// maxVoters returns the largest number of voters in any group.
func (cs *clusterState) maxVoters() (n int) {
	for i := range cs.groups {
		n = max(n, len(voters(&cs.groups[i])))
	}
	return n
}

func voters(g *raftgroup.GroupStatus) (members []raftgroup.MemberStatus) {
	for _, m := range g.Members {
		if m.Voter {
			members = append(members, m)
		}
	}
	return members
}
