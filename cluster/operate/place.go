package operate

import (
	"context"
	"path/filepath"

	"holdfast/cluster"
	"holdfast/cluster/upkeep"
	"holdfast/internal/id"
)

// Place is where a directory of a node lies, or would lie.
type Place struct {
	Path string `json:"path"`
	// Mount is the directory where its file system is mounted; FileSystem is the type and the device, if the system tells.
	Mount      string `json:"mount_point"`
	FileSystem string `json:"file_system,omitempty"`
	Total      int64  `json:"total_bytes"`
	Free       int64  `json:"free_bytes"`
	// Doubts are reasons, for people, why a drive there may be a mistake.
	Doubts []string `json:"doubts,omitempty"`
}

// Place says where a directory of a node lies, before it becomes a drive; of this node where none is named.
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
		return Place{}, refuse(CodeUnsupported, "this node is a front and has no drives")
	}
	return o.cfg.Place(filepath.Clean(path))
}

// holder finds the node that has a directory.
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

// Drain is what it would take to empty a drive or a node.
type Drain struct {
	// Bytes is the most that has to move: all that is on the file systems. Free is the room on the drives that would take it.
	Bytes    int64    `json:"bytes"`
	Free     int64    `json:"free_bytes"`
	Warnings []string `json:"warnings,omitempty"`
}

// PlanDrain says what it would take to empty a drive, or if none is named a node. It fails as the drain would.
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

// staying are the drives of a node that a drain would empty.
func (p *picture) staying(n *cluster.NodeView) map[id.Drive]bool {
	all := map[id.Drive]bool{}
	for _, d := range p.drivesOf(n.ID) {
		if p.Fate(d.ID) == upkeep.Stays {
			all[d.ID] = true
		}
	}
	return all
}

// room counts the drives that would take the data of those that leave, what is free on them, and what is used on those that leave.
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
