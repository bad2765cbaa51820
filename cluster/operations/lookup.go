package operations

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cluster"
	"holdfast/proto/metapb"
)

const (
	// shortIDLen is the number of hex digits to which IDs are shortened in messages.
	shortIDLen = 8
	// minIDPrefixLen is the minimum number of hex digits accepted as an ID prefix.
	minIDPrefixLen = 4
)

// lookupDrive finds a drive by ID, ID prefix or NODE:PATH. If a drive and its replacement have the
// same path, lookupDrive returns the drive that is in use.
func (cs *clusterState) lookupDrive(name string) (*cluster.DriveView, error) {
	return cs.findDrive(name, isInUse)
}

// lookupDriveForRemoval is like lookupDrive, but stricter, because a removal cannot be undone. If a
// failed drive and its replacement have the same path, it rejects the path as ambiguous.
func (cs *clusterState) lookupDriveForRemoval(name string) (*cluster.DriveView, error) {
	return cs.findDrive(name, func(d *cluster.DriveView) bool { return d.State != metapb.Drive_RETIRED || !d.Removed })
}

// findDrive returns the only drive that matches name. If several drives have the same path, it
// considers only those for which prefer returns true. If prefer returns false for all of them, it
// considers them all.
func (cs *clusterState) findDrive(name string, prefer func(*cluster.DriveView) bool) (*cluster.DriveView, error) {
	name = strings.TrimSpace(name)
	if name == "" {
		return nil, reject(CodeInvalid, "a drive is required: specify its ID or NODE:PATH")
	}
	node, path, byPath := strings.Cut(name, ":")
	found := cs.filterDrives(func(d *cluster.DriveView) bool {
		if byPath {
			return (cs.nodeName(d.Node) == node || hasIDPrefix(d.Node.String(), node)) && filepath.Clean(d.Status.Path) == filepath.Clean(path)
		}
		return hasIDPrefix(d.ID.String(), name)
	})
	if byPath {
		found = filterOrAll(found, prefer)
	}
	switch len(found) {
	case 0:
		return nil, reject(CodeUnknownDrive, "drive %q does not exist: use its ID, the first digits of the ID, or NODE:PATH, as in `holdfast admin status`", name)
	case 1:
		return found[0], nil
	}
	var all []string
	for _, d := range found {
		all = append(all, formatCandidate(d.ID, cs.driveStateName(d), cs.Alive(d.ID)))
	}
	return nil, reject(CodeAmbiguous, "%d drives match %q: specify one by ID, either %s", len(found), name, strings.Join(all, " or "))
}

// lookupNode finds a node by name, ID or ID prefix. A node that lost all its drives may have been
// replaced by a node with the same name. In that case lookupNode returns the replacement.
func (cs *clusterState) lookupNode(name string) (*cluster.NodeView, error) {
	return cs.findNode(name, cs.isNodeInUse)
}

// lookupNodeForRemoval is like lookupNode, but stricter, because a removal cannot be undone. If a
// dead node and its replacement have the same name, it rejects the name as ambiguous.
func (cs *clusterState) lookupNodeForRemoval(name string) (*cluster.NodeView, error) {
	// A front node gets a new record each time it starts, so skip its old records.
	return cs.findNode(name, func(n *cluster.NodeView) bool { return n.Storage || n.State != metapb.Node_GONE })
}

func (cs *clusterState) findNode(name string, prefer func(*cluster.NodeView) bool) (*cluster.NodeView, error) {
	name = strings.TrimSpace(name)
	if name == "" {
		return nil, reject(CodeInvalid, "a node is required: specify its name or ID")
	}
	var named, byID []*cluster.NodeView
	var removed []string // the name of a removed node can be reused
	for i := range cs.View.Nodes {
		n := &cs.View.Nodes[i]
		if n.Name == name && !n.Removed {
			named = append(named, n)
		} else if n.Name == name && n.Storage {
			removed = append(removed, n.ID.String()[:shortIDLen])
		}
		if hasIDPrefix(n.ID.String(), name) {
			byID = append(byID, n)
		}
	}
	found := named
	if len(found) == 0 {
		found = byID
	}
	found = filterOrAll(found, prefer)
	switch len(found) {
	case 0:
		if len(removed) > 0 {
			return nil, reject(CodeUnknownNode, "node %q was removed: its ID is %s", name, strings.Join(removed, " or "))
		}
		return nil, reject(CodeUnknownNode, "node %q does not exist: use its name or ID, as in `holdfast admin status`", name)
	case 1:
		return found[0], nil
	}
	var all []string
	for _, n := range found {
		all = append(all, formatCandidate(n.ID, nodeStateName(n.State), n.Alive))
	}
	return nil, reject(CodeAmbiguous, "%d nodes match %q: specify one by ID, either %s", len(found), name, strings.Join(all, " or "))
}

// filterOrAll returns the items for which keep returns true. If there are none, it returns all
// items.
func filterOrAll[T any](items []*T, keep func(*T) bool) []*T {
	if some := slices.DeleteFunc(slices.Clone(items), func(one *T) bool { return !keep(one) }); len(some) > 0 {
		return some
	}
	return items
}

// formatCandidate describes one of several drives or nodes that match an ambiguous name.
func formatCandidate(id fmt.Stringer, state string, alive bool) string {
	if !alive {
		state += ", unreachable"
	}
	return fmt.Sprintf("%s (%s)", id.String()[:shortIDLen], state)
}

// isNodeInUse reports whether a node is alive or still has drives in use.
func (cs *clusterState) isNodeInUse(n *cluster.NodeView) bool {
	return n.Alive || len(cs.filterDrives(func(d *cluster.DriveView) bool { return d.Node == n.ID && isInUse(d) })) > 0
}

func hasIDPrefix(full, prefix string) bool {
	return len(prefix) >= minIDPrefixLen && strings.HasPrefix(full, strings.ToLower(prefix))
}
