package operations

import (
	"context"
	"strings"

	"holdfast/cluster"
	"holdfast/internal/plaintext"
	"holdfast/proto/metapb"
)

// DrainNode starts moving all data off the drives of a node.
func (o *Operator) DrainNode(ctx context.Context, name string) (Change, error) {
	if err := o.checkCanMoveData(); err != nil {
		return Change{}, err
	}
	return o.applyChange(ctx, func(p *clusterState) (Change, error) {
		n, err := p.lookupNode(name)
		if err != nil {
			return Change{}, err
		}
		switch {
		case n.State == metapb.Node_GONE:
			return Change{}, reject(CodeGone, "this node is already removed")
		case !n.Storage:
			return Change{}, reject(CodeInvalid, "this is a front node and stores no data: stop it, then run `holdfast admin node remove %s`", plaintext.ShellWord(p.nodeName(n.ID), "NODE"))
		case n.State == metapb.Node_DRAINING:
			return p.newNodeChange(n, false, StateDraining, "is already being drained"), nil
		}
		if err := o.checkMinIOFiles(ctx, p, p.nodeDrives(n.ID)...); err != nil {
			return Change{}, err
		}
		leaving := p.drainableDrives(n)
		if len(leaving) > 0 {
			if err := p.checkEnoughDrives(leaving); err != nil {
				return Change{}, err
			}
		}
		c := p.newNodeChange(n, true, StateDraining, "is being drained: %s. When all are retired, stop the node, then run `holdfast admin node remove %s`", pluralize(len(leaving), "drive"), plaintext.ShellWord(p.nodeName(n.ID), "NODE"))
		c.Warnings = o.drainWarnings(ctx, p, leaving)
		if err := o.setNodeState(ctx, n.ID, false, metapb.Node_DRAINING, metapb.Node_ACTIVE); err != nil {
			return Change{}, err
		}
		return c, o.recheckEnoughDrives(ctx, func() error { return o.setNodeState(ctx, n.ID, false, metapb.Node_ACTIVE, metapb.Node_DRAINING) })
	})
}

// UndrainNode cancels the drain of a node. Drives that are already retired stay retired.
func (o *Operator) UndrainNode(ctx context.Context, name string) (Change, error) {
	return o.applyChange(ctx, func(p *clusterState) (Change, error) {
		n, err := p.lookupNode(name)
		if err != nil {
			return Change{}, err
		}
		switch n.State {
		case metapb.Node_GONE:
			return Change{}, nodeRemovedError()
		case metapb.Node_ACTIVE:
			return p.newNodeChange(n, false, StateActive, "is already in use"), nil
		}
		c := p.newNodeChange(n, true, StateActive, "stays in use")
		var out []string
		for _, d := range p.nodeDrives(n.ID) {
			if d.State == metapb.Drive_RETIRED {
				out = append(out, d.Status.Path)
			}
		}
		if len(out) > 0 {
			c.Warnings = append(c.Warnings, "these drives are already retired. To use them again, stop the node, delete the contents of the directories, and start the node: "+strings.Join(out, ", "))
		}
		return c, o.setNodeState(ctx, n.ID, false, metapb.Node_ACTIVE, metapb.Node_DRAINING)
	})
}

func nodeRemovedError() error {
	return reject(CodeGone, "this node was removed, which cannot be undone. To use the machine again, wait until its drives are retired, delete the contents of the data directories, and start it; it will join as a new node")
}

// RemoveNode permanently removes a node from the cluster. A node whose drives still hold data is
// removed only if force is set. Its drives are then marked as lost, and their data is rebuilt on
// other drives.
func (o *Operator) RemoveNode(ctx context.Context, name string, force bool) (Change, error) {
	return o.removeNode(ctx, name, force, o.checkSafeToLose)
}

func (o *Operator) removeNode(ctx context.Context, name string, force bool, check removalCheck) (Change, error) {
	return o.applyChange(ctx, func(p *clusterState) (Change, error) {
		n, err := p.lookupNodeForRemoval(name)
		if err != nil {
			return Change{}, err
		}
		var holding []*cluster.DriveView
		var warnings []string
		left := 0 // drives not yet retired; a lost drive may be needed until its data is rebuilt
		for _, d := range p.nodeDrives(n.ID) {
			if isInUse(d) {
				holding = append(holding, d)
			}
			if d.State != metapb.Drive_RETIRED {
				left++
			}
		}
		switch {
		case n.State == metapb.Node_GONE && n.Removed:
			c := p.newNodeChange(n, false, StateGone, "is already removed")
			c.Warnings = removalAdvice(n, left, left)
			return c, nil
		case len(holding) == 0 && n.Alive && !n.Storage && !force:
			return Change{}, reject(CodeStillRunning, "this front node is still running. Stop it so that it leaves the cluster, or use --force")
		case left > 0 && !force && n.State == metapb.Node_DRAINING:
			return Change{}, reject(CodeNotEmpty, "the drain of this node is not finished: %s left. To wait for it, run `holdfast admin node drain %s --wait`. If the node has failed permanently, use --force to rebuild its data on other drives",
				// use the ID, because a replacement may have the same name
				pluralize(left, "drive"), plaintext.ShellWord(n.ID.String()[:shortIDLen], "NODE"))
		case len(holding) > 0 && !force:
			return Change{}, reject(CodeNotEmpty, "this node still has %s in use. Drain it first: `holdfast admin node drain %s --wait`. If it has failed permanently, use --force to rebuild its data on other drives",
				pluralize(len(holding), "drive"), plaintext.ShellWord(p.nodeName(n.ID), "NODE"))
		case len(holding) > 0:
			if warnings, err = check(ctx, p, holding); err != nil {
				return Change{}, err
			}
		}
		// Remove the drives first, so that the command can be repeated if it is interrupted.
		if err := o.markDrivesLost(ctx, p, holding); err != nil {
			return Change{}, err
		}
		if err := o.setNodeState(ctx, n.ID, true, metapb.Node_GONE, n.State); err != nil {
			return Change{}, err
		}
		c := p.newNodeChange(n, true, StateGone, "is removed")
		c.Warnings = append(warnings, removalAdvice(n, left, left-len(holding))...)
		if left > 0 {
			c.Message += "; its data is being rebuilt on other drives, see `holdfast admin repair status`"
		}
		return c, nil
	})
}

// removalAdvice returns instructions for the operator after a node has been removed. numUnretired
// is the number of the node's drives that are not retired. numUnchecked is the number of drives
// that were marked as lost without a safety check.
func removalAdvice(n *cluster.NodeView, numUnretired, numUnchecked int) []string {
	const again = "To use the machine again, delete the contents of the data directories and start it; it will join as a new node"
	switch {
	case n.Alive && numUnretired > 0:
		return []string{"the node is still running: keep it running until its drives are retired, because objects and metadata groups may still need them. Then stop it. " + again}
	case n.Alive:
		return []string{"the node is still running: stop it. " + again}
	case numUnchecked > 0:
		return []string{"keep its disks unchanged until `holdfast admin status` shows full redundancy. If the node can still run, run it until then, unless `holdfast admin revive` has marked its drives as lost"}
	}
	return nil
}
