package operations

import (
	"context"
	"path/filepath"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
)

// Location describes the file system of a directory. The directory does not have to exist yet.
type Location struct {
	Path string `json:"path"`
	// Mount is the mount point. FileSystem holds the file system's type and device, if the
	// operating system reports them.
	Mount      string `json:"mount_point"`
	FileSystem string `json:"file_system,omitempty"`
	Total      int64  `json:"total_bytes"`
	Free       int64  `json:"free_bytes"`
	// Doubts lists human-readable reasons why the directory may be unsuitable for a drive.
	Doubts []string `json:"doubts,omitempty"`
}

// Locate describes the file system that contains a directory on the named node. It is used before
// the directory is added as a drive. An empty node name means this node.
func (o *Operator) Locate(ctx context.Context, node, path string) (Location, error) {
	n, _, path, err := o.resolveNodePath(ctx, node, path)
	if err != nil {
		return Location{}, err
	}
	if o.isLocal(n) {
		return o.locateLocal(path)
	}
	place, err := callNode[Location](ctx, o, n, methodPlace, directoryRequest{path})
	return place, asRejection(err)
}

func (o *Operator) locateLocal(path string) (Location, error) {
	if o.cfg.Locate == nil {
		return Location{}, reject(CodeUnsupported, "this is a front node and has no drives")
	}
	return o.cfg.Locate(filepath.Clean(path))
}

// resolveNodePath looks up the named node, or this node if the name is empty. It returns the node,
// the cluster state and the cleaned path. The path must be absolute.
func (o *Operator) resolveNodePath(ctx context.Context, node, path string) (*cluster.NodeView, *clusterState, string, error) {
	path = filepath.Clean(path)
	if !filepath.IsAbs(path) {
		return nil, nil, "", reject(CodeInvalid, "%q is not an absolute path; use the absolute path of the directory on the node", path)
	}
	p, err := o.latestState(ctx)
	if err != nil {
		return nil, nil, "", err
	}
	n := p.nodeByID(o.cfg.Node)
	if node != "" {
		if n, err = p.lookupNode(node); err != nil {
			return nil, nil, "", err
		}
	}
	if n == nil {
		return nil, nil, "", reject(CodeUnknownNode, "set --node to the node that has the directory")
	}
	return n, p, path, nil
}

// DrainPlan estimates the cost of draining a drive or node.
type DrainPlan struct {
	// Bytes is an upper bound on the amount of data to move, based on the used space of the file
	// systems. Free is the space available on the drives that would receive the data.
	Bytes    int64    `json:"bytes"`
	Free     int64    `json:"free_bytes"`
	Warnings []string `json:"warnings,omitempty"`
}

// PlanDrain estimates the cost of draining the named drive, or the named node if drive is "". It
// returns an error if the drain would be rejected.
func (o *Operator) PlanDrain(ctx context.Context, drive, node string) (DrainPlan, error) {
	if err := o.checkCanMoveData(); err != nil {
		return DrainPlan{}, err
	}
	p, err := o.latestState(ctx)
	if err != nil {
		return DrainPlan{}, err
	}
	leaving := map[id.Drive]bool{}
	if drive != "" {
		d, err := p.lookupDrive(drive)
		if err != nil {
			return DrainPlan{}, err
		}
		leaving[d.ID] = p.Disposition(d.ID) == shardmove.Staying
	} else {
		n, err := p.lookupNode(node)
		if err != nil {
			return DrainPlan{}, err
		}
		leaving = p.drainableDrives(n)
	}
	if err := p.checkEnoughDrives(leaving); err != nil {
		return DrainPlan{}, err
	}
	_, free, used := p.drainSpace(leaving)
	return DrainPlan{Bytes: used, Free: free, Warnings: o.drainWarnings(ctx, p, leaving)}, nil
}

// drainableDrives returns the drives that would be emptied if the node were drained.
func (cs *clusterState) drainableDrives(n *cluster.NodeView) map[id.Drive]bool {
	all := map[id.Drive]bool{}
	for _, d := range cs.nodeDrives(n.ID) {
		if cs.Disposition(d.ID) == shardmove.Staying {
			all[d.ID] = true
		}
	}
	return all
}

// drainSpace computes the space involved in draining the drives in leaving. targets is the number
// of drives that could receive their data, and free is the free space on those targets. used is the
// space in use on the drives being drained.
func (cs *clusterState) drainSpace(leaving map[id.Drive]bool) (targets int, free, used int64) {
	emptied, filled := fileSystemSet{}, fileSystemSet{}
	for i := range cs.View.Drives {
		d := &cs.View.Drives[i]
		switch {
		case leaving[d.ID]:
			if !emptied.testAndAdd(d) {
				used += d.Status.TotalBytes - d.Status.FreeBytes
			}
			used -= d.Status.ReclaimableBytes
		case cs.AcceptsShards(d.ID):
			targets++
			if !filled.testAndAdd(d) {
				free += availableBytes(d, d.Status.ReclaimableBytes)
			}
		}
	}
	return targets, free, used
}
