package operate

import (
	"context"
	"path/filepath"

	"holdfast/cluster"
	"holdfast/cluster/upkeep"
	"holdfast/internal/id"
)

// Location describes the file system that contains a directory, or would contain it once created.
type Place struct {
	Path string `json:"path"`
	// Mount is the mount point. FileSystem is the file system's type and device, if the operating
	// system reports them.
	Mount      string `json:"mount_point"`
	FileSystem string `json:"file_system,omitempty"`
	Total      int64  `json:"total_bytes"`
	Free       int64  `json:"free_bytes"`
	// Doubts lists human-readable reasons why the directory may be unsuitable for a drive.
	Doubts []string `json:"doubts,omitempty"`
}

// Locate describes a directory on the named node before it is added as a drive. An empty node name
// means this node.
func (o *Operator) Place(ctx context.Context, node, path string) (Place, error) {
	n, _, path, err := o.holder(ctx, node, path)
	if err != nil {
		return Place{}, err
	}
	if n.Local || n.ID == o.cfg.Node {
		return o.placeHere(path)
	}
	place, err := ask[Place](ctx, o, n, methodPlace, addRequest{path})
	return place, asRefused(err)
}

func (o *Operator) placeHere(path string) (Place, error) {
	if o.cfg.Place == nil {
		return Place{}, refuse(CodeUnsupported, "this is a front node and has no drives")
	}
	return o.cfg.Place(filepath.Clean(path))
}

// resolveNodePath looks up the named node, or this node if the name is empty. It also returns the
// cluster state and the cleaned path, which must be absolute.
func (o *Operator) holder(ctx context.Context, node, path string) (*cluster.NodeView, *picture, string, error) {
	path = filepath.Clean(path)
	if !filepath.IsAbs(path) {
		return nil, nil, "", refuse(CodeInvalid, "%q is not an absolute path; use the absolute path of the directory on the node", path)
	}
	p, err := o.fresh(ctx)
	if err != nil {
		return nil, nil, "", err
	}
	n := p.node(o.cfg.Node)
	if node != "" {
		if n, err = p.nodeOf(node); err != nil {
			return nil, nil, "", err
		}
	}
	if n == nil {
		return nil, nil, "", refuse(CodeUnknownNode, "set --node to the node that has the directory")
	}
	return n, p, path, nil
}

// DrainPlan estimates the cost of draining a drive or node.
type Drain struct {
	// Bytes is an upper bound on the data to move, taken from the used space of the file systems.
	// Free is the space available on the target drives.
	Bytes    int64    `json:"bytes"`
	Free     int64    `json:"free_bytes"`
	Warnings []string `json:"warnings,omitempty"`
}

// PlanDrain estimates the cost of draining a drive or, if drive is empty, a node. It returns an
// error if the drain would be rejected.
func (o *Operator) PlanDrain(ctx context.Context, drive, node string) (Drain, error) {
	if err := o.mover(); err != nil {
		return Drain{}, err
	}
	p, err := o.fresh(ctx)
	if err != nil {
		return Drain{}, err
	}
	leaving := map[id.Drive]bool{}
	if drive != "" {
		d, err := p.drive(drive)
		if err != nil {
			return Drain{}, err
		}
		leaving[d.ID] = p.Fate(d.ID) == upkeep.Stays
	} else {
		n, err := p.nodeOf(node)
		if err != nil {
			return Drain{}, err
		}
		leaving = p.staying(n)
	}
	if err := p.enough(leaving); err != nil {
		return Drain{}, err
	}
	_, free, used := p.room(leaving)
	return Drain{Bytes: used, Free: free, Warnings: p.warnings(leaving)}, nil
}

// drainableDrives returns the drives that draining the node would empty.
func (p *picture) staying(n *cluster.NodeView) map[id.Drive]bool {
	all := map[id.Drive]bool{}
	for _, d := range p.drivesOf(n.ID) {
		if p.Fate(d.ID) == upkeep.Stays {
			all[d.ID] = true
		}
	}
	return all
}

// drainSpace returns the number of drives that could receive data from the leaving drives, their
// available space, and the used space on the leaving drives.
func (p *picture) room(leaving map[id.Drive]bool) (takers int, free, used int64) {
	emptied, filled := shared{}, shared{}
	for i := range p.View.Drives {
		d := &p.View.Drives[i]
		switch {
		case leaving[d.ID]:
			if !emptied.before(d) {
				used += d.Status.TotalBytes - d.Status.FreeBytes
			}
		case p.Takes(d.ID):
			takers++
			if !filled.before(d) {
				free += available(d)
			}
		}
	}
	return takers, free, used
}
