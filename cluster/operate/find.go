package operate

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cluster"
	"holdfast/proto/metapb"
)

const (
	// shortIDLen is the number of hex digits of an ID shown in messages.
	shortID = 8
	// minIDPrefixLen is the minimum number of hex digits accepted as an ID prefix.
	minPrefix = 4
)

// lookupDrive finds a drive by ID, ID prefix or NODE:PATH. A path selects the drive that is in use,
// not one that it replaced.
func (p *picture) drive(name string) (*cluster.DriveView, error) { return p.findDrive(name, inUse) }

// lookupDriveForRemoval is like lookupDrive, but treats a path shared by a failed drive and its
// replacement as ambiguous, because removal is irreversible.
func (p *picture) driveToRemove(name string) (*cluster.DriveView, error) {
	return p.findDrive(name, func(d *cluster.DriveView) bool { return d.State != metapb.Drive_RETIRED || !d.Removed })
}

// findDrive returns the only drive that matches name. If several drives have the same path, it
// considers only those that satisfy prefer, unless none does.
func (p *picture) findDrive(name string, likely func(*cluster.DriveView) bool) (*cluster.DriveView, error) {
	name = strings.TrimSpace(name)
	if name == "" {
		return nil, refuse(CodeInvalid, "a drive is required: specify its ID or NODE:PATH")
	}
	node, path, byPath := strings.Cut(name, ":")
	found := p.those(func(d *cluster.DriveView) bool {
		if byPath {
			return (p.nodeName(d.Node) == node || matches(d.Node.String(), node)) && filepath.Clean(d.Status.Path) == filepath.Clean(path)
		}
		return matches(d.ID.String(), name)
	})
	if byPath {
		found = narrowed(found, likely)
	}
	switch len(found) {
	case 0:
		return nil, refuse(CodeUnknownDrive, "drive %q does not exist: use its ID, the first digits of the ID, or NODE:PATH, as in `holdfast admin status`", name)
	case 1:
		return found[0], nil
	}
	var all []string
	for _, d := range found {
		all = append(all, choice(d.ID, p.driveState(d), p.Alive(d.ID)))
	}
	return nil, refuse(CodeAmbiguous, "%d drives match %q: specify one by ID, either %s", len(found), name, strings.Join(all, " or "))
}

// lookupNode finds a node by name, ID or ID prefix. A name selects the node that is in use, not a
// predecessor that lost all its drives.
func (p *picture) nodeOf(name string) (*cluster.NodeView, error) { return p.findNode(name, p.serves) }

// lookupNodeForRemoval is like lookupNode, but treats a name shared by a dead node and its
// replacement as ambiguous, because removal is irreversible.
func (p *picture) nodeToRemove(name string) (*cluster.NodeView, error) {
	// a front node has one record per start
	return p.findNode(name, func(n *cluster.NodeView) bool { return n.Storage || n.State != metapb.Node_GONE })
}

func (p *picture) findNode(name string, likely func(*cluster.NodeView) bool) (*cluster.NodeView, error) {
	name = strings.TrimSpace(name)
	if name == "" {
		return nil, refuse(CodeInvalid, "a node is required: specify its name or ID")
	}
	var named, byID []*cluster.NodeView
	var removed []string // the name of a removed node can be reused
	for i := range p.View.Nodes {
		n := &p.View.Nodes[i]
		if n.Name == name && !n.Removed {
			named = append(named, n)
		} else if n.Name == name && n.Storage {
			removed = append(removed, n.ID.String()[:shortID])
		}
		if matches(n.ID.String(), name) {
			byID = append(byID, n)
		}
	}
	found := named
	if len(found) == 0 {
		found = byID
	}
	found = narrowed(found, likely)
	switch len(found) {
	case 0:
		if len(removed) > 0 {
			return nil, refuse(CodeUnknownNode, "node %q was removed: its ID is %s", name, strings.Join(removed, " or "))
		}
		return nil, refuse(CodeUnknownNode, "node %q does not exist: use its name or ID, as in `holdfast admin status`", name)
	case 1:
		return found[0], nil
	}
	var all []string
	for _, n := range found {
		all = append(all, choice(n.ID, nodeState(n.State), n.Alive))
	}
	return nil, refuse(CodeAmbiguous, "%d nodes match %q: specify one by ID, either %s", len(found), name, strings.Join(all, " or "))
}

// filterOrAll returns the elements that satisfy keep, or all elements if none does.
func narrowed[T any](all []*T, likely func(*T) bool) []*T {
	if some := slices.DeleteFunc(slices.Clone(all), func(one *T) bool { return !likely(one) }); len(some) > 0 {
		return some
	}
	return all
}

// formatCandidate describes one of the matches of an ambiguous name.
func choice(id fmt.Stringer, state string, alive bool) string {
	if !alive {
		state += ", unreachable"
	}
	return fmt.Sprintf("%s (%s)", id.String()[:shortID], state)
}

// isNodeInUse reports whether a node is alive or still has drives in use.
func (p *picture) serves(n *cluster.NodeView) bool {
	return n.Alive || len(p.those(func(d *cluster.DriveView) bool { return d.Node == n.ID && inUse(d) })) > 0
}

func matches(full, prefix string) bool {
	return len(prefix) >= minPrefix && strings.HasPrefix(full, strings.ToLower(prefix))
}
