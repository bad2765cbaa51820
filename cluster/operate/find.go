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
	// shortID is how many digits of an ID people are shown.
	shortID = 8
	// minPrefix is the fewest digits by which an ID is found.
	minPrefix = 4
)

// drive finds a drive by its ID, by the first digits of it, or by NODE:PATH. A path means the drive that is there now, and not one
// that it has replaced.
func (p *picture) drive(name string) (*cluster.DriveView, error) { return p.findDrive(name, inUse) }

// driveToRemove is drive for a removal, which cannot be undone: a path that a failed drive shares with its replacement means neither.
func (p *picture) driveToRemove(name string) (*cluster.DriveView, error) {
	return p.findDrive(name, func(d *cluster.DriveView) bool { return d.State != metapb.Drive_RETIRED || !d.Removed })
}

// findDrive finds a drive. Of several at one path, those count of which likely holds, if there are any.
func (p *picture) findDrive(name string, likely func(*cluster.DriveView) bool) (*cluster.DriveView, error) {
	name = strings.TrimSpace(name)
	if name == "" {
		return nil, refuse(CodeInvalid, "the drive is missing: use its ID, or NODE:PATH")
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
	return nil, refuse(CodeAmbiguous, "%d drives match %q: use the ID of the one that you mean, %s", len(found), name, strings.Join(all, " or "))
}

// nodeOf finds a node by its name, its ID or the first digits of it. A name means the node that is there, and not one that lost all
// its drives before.
func (p *picture) nodeOf(name string) (*cluster.NodeView, error) { return p.findNode(name, p.serves) }

// nodeToRemove is nodeOf for a removal, which cannot be undone: a name that a dead node shares with its replacement means neither.
func (p *picture) nodeToRemove(name string) (*cluster.NodeView, error) {
	return p.findNode(name, func(n *cluster.NodeView) bool { return n.Storage || n.State != metapb.Node_GONE }) // a front has a record for each start
}

func (p *picture) findNode(name string, likely func(*cluster.NodeView) bool) (*cluster.NodeView, error) {
	name = strings.TrimSpace(name)
	if name == "" {
		return nil, refuse(CodeInvalid, "the node is missing: use its name or ID")
	}
	var named, byID []*cluster.NodeView
	var removed []string // a removed node's name is free for another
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
	return nil, refuse(CodeAmbiguous, "%d nodes match %q: use the ID of the one that you mean, %s", len(found), name, strings.Join(all, " or "))
}

// narrowed are those of which likely holds, or all if it holds of none.
func narrowed[T any](all []*T, likely func(*T) bool) []*T {
	if some := slices.DeleteFunc(slices.Clone(all), func(one *T) bool { return !likely(one) }); len(some) > 0 {
		return some
	}
	return all
}

// choice is one of several that a name matches.
func choice(id fmt.Stringer, state string, alive bool) string {
	if !alive {
		state += ", unreachable"
	}
	return fmt.Sprintf("%s (%s)", id.String()[:shortID], state)
}

// serves reports whether a node is there, or may come back with drives.
func (p *picture) serves(n *cluster.NodeView) bool {
	return n.Alive || len(p.those(func(d *cluster.DriveView) bool { return d.Node == n.ID && inUse(d) })) > 0
}

func matches(full, prefix string) bool {
	return len(prefix) >= minPrefix && strings.HasPrefix(full, strings.ToLower(prefix))
}
