package operations

import (
	"context"
	"fmt"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/quantity"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// Change is the result of an operation on a drive or node.
type Change struct {
	// Changed is false if the drive or node was already in the requested state.
	Changed bool   `json:"changed"`
	What    string `json:"what"` // "drive" or "node"
	ID      string `json:"id"`
	State   string `json:"state"` // state after the operation
	Message string `json:"message"`
	// Warnings lists risks and follow-up steps for the operator.
	Warnings []string `json:"warnings,omitempty"`
}

// newDriveChange returns a Change whose message is the drive's name followed by the formatted text.
func (cs *clusterState) newDriveChange(d *cluster.DriveView, changed bool, state, format string, args ...any) Change {
	name := fmt.Sprintf("drive %s (%s:%s) ", d.ID.String()[:shortIDLen], cs.nodeName(d.Node), d.Status.Path)
	return Change{Changed: changed, What: "drive", ID: d.ID.String(), State: state, Message: name + fmt.Sprintf(format, args...)}
}

func (cs *clusterState) newNodeChange(n *cluster.NodeView, changed bool, state, format string, args ...any) Change {
	return Change{Changed: changed, What: "node", ID: n.ID.String(), State: state, Message: "node " + cs.nodeName(n.ID) + " " + fmt.Sprintf(format, args...)}
}

// applyChange calls decide with the latest cluster state. If the resulting change conflicts with a
// concurrent change, it calls decide again.
func (o *Operator) applyChange(ctx context.Context, decide func(cs *clusterState) (Change, error)) (Change, error) {
	for try := 1; ; try++ {
		p, err := o.latestState(ctx)
		if err != nil {
			return Change{}, err
		}
		c, err := decide(p)
		if kind.Is(err, kind.Conflict) && try < maxAttempts {
			continue
		}
		if err == nil && c.Changed {
			o.awaitLayoutChange(ctx)
		}
		o.warnAboutMinIOFiles(ctx, p, &c)
		return c, asRejection(err)
	}
}

// awaitLayoutChange announces a layout change to all nodes, and waits until the change appears in
// this node's View. This lets the caller read its own write.
func (o *Operator) awaitLayoutChange(ctx context.Context) {
	o.cfg.Layout.NotifyLayoutChanged()
	ctx, cancel := context.WithTimeout(ctx, layoutWaitTimeout)
	defer cancel()
	a, err := o.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetLayout{GetLayout: &metapb.GetLayout{}}})
	if err == nil {
		err = o.cfg.Layout.WaitLayout(ctx, a.GetLayout().GetVersion())
	}
	if err != nil { // the change is committed and will become visible shortly
		o.cfg.Logger.DebugContext(ctx, "layout change is not visible on this node yet", "error", err)
	}
}

// checkCanMoveData returns an error if this is a standalone server without a rebalancer. A drain
// would never finish on such a server.
func (o *Operator) checkCanMoveData() error {
	if o.cfg.Dial == nil && o.cfg.Rebalance == nil {
		return reject(CodeUnsupported, "a standalone server cannot move data between nodes: start it as a node of a cluster (--join or --expect)")
	}
	return nil
}

// checkEnoughDrives returns an error if removing the drives in leaving would leave too few drives
// for the erasure scheme or for a group's replicas.
func (cs *clusterState) checkEnoughDrives(leaving map[id.Drive]bool) error {
	return cs.checkRemainingDrives(leaving, false)
}

// checkRemainingDrives implements checkEnoughDrives. forced indicates that the drives are removed
// without being drained first.
func (cs *clusterState) checkRemainingDrives(leaving map[id.Drive]bool, forced bool) error {
	before := len(cs.filterDrives(func(d *cluster.DriveView) bool { return !d.Metadata && cs.Disposition(d.ID) == shardmove.Staying }))
	after := len(cs.filterDrives(func(d *cluster.DriveView) bool {
		return !d.Metadata && cs.Disposition(d.ID) == shardmove.Staying && !leaving[d.ID]
	}))
	n := cs.View.Scheme.Shards()
	if !cs.View.SchemeSet.IsZero() {
		n = drivesNeeded(cs.View.Scheme)
	}
	if after < n {
		return reject(CodeTooFewDrives, "scheme %s needs %d drives; there are %d now, and only %d would remain. Add %s first, with `holdfast admin drive add` or another node",
			cs.View.Scheme, n, before, after, pluralize(n-after, "drive"))
	}
	// The number of voters adapts to the remaining drives if the cluster has metadata drives. It
	// also adapts after a scheme change. An unavailable voter must be dropped by its group first,
	// because that step needs a quorum.
	adapts := slices.ContainsFunc(cs.View.Drives, func(d cluster.DriveView) bool { return d.Metadata }) ||
		cs.UsesRoles() && !forced && !slices.ContainsFunc(cs.filterDrives(isInUse), func(d *cluster.DriveView) bool { return leaving[d.ID] && !cs.Alive(d.ID) })
	if n := cs.maxVoters(); after < n && !adapts {
		return reject(CodeTooFewDrives, "each metadata group needs %d drives; there are %d now, and only %d would remain. Add %s first", n, before, after, pluralize(n-after, "drive"))
	}
	return nil
}

func pluralize(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// drainWarnings returns warnings about draining the given drives.
func (o *Operator) drainWarnings(ctx context.Context, cs *clusterState, leaving map[id.Drive]bool) (warnings []string) {
	cs.usage = o.querySchemeUsage(ctx, cs.View.Level)
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	for i := range cs.View.Drives {
		if d := &cs.View.Drives[i]; leaving[d.ID] && !cs.Alive(d.ID) {
			warn("drive %s is unreachable: its data is rebuilt from the other drives, not copied", d.ID.String()[:shortIDLen])
		}
	}
	targets, free, used := cs.drainSpace(leaving)
	if n := cs.View.Scheme.Shards(); targets < n {
		warn("only %s can take data now, and scheme %s needs %d: some data waits until more drives are available", pluralize(targets, "other drive"), cs.View.Scheme, n)
	}
	for _, s := range cs.schemesInUse()[1:] {
		if s.Shards() > max(targets, cs.View.Scheme.Shards()) {
			warn("some data still has scheme %s, which needs %d drives: the drain finishes only after it has been re-encoded", s, s.Shards())
		}
	}
	if voters := cs.maxVoters(); !cs.View.SchemeSet.IsZero() && cs.metadataStatus() == nil && targets < voters {
		warn("the metadata groups will have fewer than their %d replicas, and tolerate fewer failures", voters)
	}
	if used > free {
		warn("the other drives may fill up: up to %s must move, and they have %s free. Add drives", quantity.FormatBytes(used), quantity.FormatBytes(free))
	}
	if cs.View.Settings.GetRebalancePaused() {
		warn("data movement is paused; to start, run `holdfast admin rebalance resume`")
	}
	had := map[string]bool{}
	for _, s := range cs.placementProblems(nil) {
		had[s] = true
	}
	for _, s := range cs.placementProblems(leaving) {
		if !had[s] {
			warn("after the drain: %s", s)
		}
	}
	return warnings
}

func (o *Operator) setDriveState(ctx context.Context, d id.Drive, removed bool, newState metapb.Drive_State, oldStates ...metapb.Drive_State) error {
	return shardmove.SetDriveState(ctx, o.cfg.Metadata, o.cfg.Now().UnixMilli(), d, removed, newState, oldStates...)
}

func (o *Operator) setNodeState(ctx context.Context, n id.Node, removed bool, newState metapb.Node_State, oldStates ...metapb.Node_State) error {
	_, err := o.cfg.Metadata.Apply(ctx, meta.SystemGroup, &metapb.Command{NowMs: o.cfg.Now().UnixMilli(), Op: &metapb.Command_PutNode{PutNode: &metapb.PutNode{
		Node: &metapb.Node{Id: n[:], State: newState, Removed: removed}, StateOnly: true, IfState: oldStates}}})
	return err
}

// recheckEnoughDrives repeats checkEnoughDrives after a drain has been recorded, and calls undo if
// the check fails. This guards against two concurrent drains, because whichever recheck runs later
// sees both drains.
func (o *Operator) recheckEnoughDrives(ctx context.Context, undo func() error) error {
	p, err := o.latestState(ctx)
	if err != nil {
		return nil // the first check passed, and any concurrent change rechecks too
	}
	if err := p.checkEnoughDrives(nil); err != nil {
		if undoErr := undo(); undoErr != nil {
			return fmt.Errorf("operations: %w; rollback also failed: %w", err, undoErr)
		}
		return err
	}
	return nil
}
