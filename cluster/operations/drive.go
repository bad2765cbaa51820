package operations

import (
	"context"
	"path/filepath"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/proto/metapb"
)

// DrainDrive starts moving all data off a drive. No new data is placed on the drive.
func (o *Operator) DrainDrive(ctx context.Context, name string) (Change, error) {
	if err := o.checkCanMoveData(); err != nil {
		return Change{}, err
	}
	return o.applyChange(ctx, func(p *clusterState) (Change, error) {
		d, err := p.lookupDrive(name)
		if err != nil {
			return Change{}, err
		}
		switch state := p.driveStateName(d); {
		case d.State == metapb.Drive_RETIRED:
			return p.newDriveChange(d, false, state, "is already empty; you can unplug it"), nil
		case d.State == metapb.Drive_GONE:
			return Change{}, reject(CodeGone, "this drive is lost and cannot be drained; its data is being rebuilt on other drives, see `holdfast admin repair status`")
		case d.State == metapb.Drive_DRAINING:
			return p.newDriveChange(d, false, state, "is already being drained"), nil
		}
		if err := o.checkMinIOFiles(ctx, p, d); err != nil {
			return Change{}, err
		}
		leaving := map[id.Drive]bool{d.ID: true}
		if p.Disposition(d.ID) == shardmove.Staying {
			if err := p.checkEnoughDrives(leaving); err != nil {
				return Change{}, err
			}
		}
		c := p.newDriveChange(d, true, StateDraining, "is being drained. You can unplug it when its state is retired")
		c.Warnings = o.drainWarnings(ctx, p, leaving)
		if err := o.setDriveState(ctx, d.ID, false, metapb.Drive_DRAINING, metapb.Drive_ACTIVE); err != nil {
			return Change{}, err
		}
		return c, o.recheckEnoughDrives(ctx, func() error { return o.setDriveState(ctx, d.ID, false, metapb.Drive_ACTIVE, metapb.Drive_DRAINING) })
	})
}

// UndrainDrive cancels the drain of a drive.
func (o *Operator) UndrainDrive(ctx context.Context, name string) (Change, error) {
	return o.applyChange(ctx, func(p *clusterState) (Change, error) {
		d, err := p.lookupDrive(name)
		if err != nil {
			return Change{}, err
		}
		switch {
		case d.State == metapb.Drive_RETIRED:
			return Change{}, reject(CodeGone, "this drive is empty and no longer part of the cluster. To use it again, stop its node, delete the contents of the directory, and start the node; it will join as a new drive")
		case d.State == metapb.Drive_GONE:
			return Change{}, reject(CodeGone, "this drive is lost, which cannot be undone. To use it again, wait until its state is retired, stop its node, delete the contents of the directory, and start the node; it will join as a new drive")
		case p.isNodeDraining(d):
			return Change{}, reject(CodeInvalid, "the whole node is being drained; to cancel that, run `holdfast admin node undrain %s`", plaintext.ShellWord(p.nodeName(d.Node), "NODE"))
		case d.State == metapb.Drive_ACTIVE:
			return p.newDriveChange(d, false, StateActive, "is already in use"), nil
		}
		c := p.newDriveChange(d, true, StateActive, "stays in use. Data that was already moved off it will move back")
		return c, o.setDriveState(ctx, d.ID, false, metapb.Drive_ACTIVE, metapb.Drive_DRAINING)
	})
}

// isNodeDraining reports whether the drive's node is being drained. A node's drain takes precedence
// over the state of its individual drives.
func (cs *clusterState) isNodeDraining(d *cluster.DriveView) bool {
	n := cs.nodeByID(d.Node)
	return n != nil && n.State == metapb.Node_DRAINING
}

// RemoveDrive permanently removes a drive from the cluster. A drive that still holds data is
// removed only if force is set. In that case the drive is marked as lost, and its data is rebuilt
// on other drives.
func (o *Operator) RemoveDrive(ctx context.Context, name string, force bool) (Change, error) {
	return o.removeDrive(ctx, name, force, o.checkSafeToLose)
}

func (o *Operator) removeDrive(ctx context.Context, name string, force bool, check removalCheck) (Change, error) {
	return o.applyChange(ctx, func(p *clusterState) (Change, error) {
		d, err := p.lookupDriveForRemoval(name)
		if err != nil {
			return Change{}, err
		}
		switch {
		case d.State == metapb.Drive_RETIRED && d.Removed:
			return p.newDriveChange(d, false, StateRetired, "is already removed; you can unplug it"), nil
		case d.State == metapb.Drive_RETIRED:
			return p.newDriveChange(d, true, StateRetired, "is removed; you can unplug it"), o.setDriveState(ctx, d.ID, true, metapb.Drive_RETIRED, metapb.Drive_RETIRED)
		case d.State == metapb.Drive_GONE && d.Removed:
			return p.newDriveChange(d, false, StateGone, "is already removed; its data is being rebuilt on other drives"), nil
		case d.State == metapb.Drive_GONE: // already lost, so no safety check is needed
			return p.newDriveChange(d, true, StateGone, "is removed; its data is being rebuilt on other drives. Keep the drive until `holdfast admin status` shows full redundancy"), o.setDriveState(ctx, d.ID, true, metapb.Drive_GONE, metapb.Drive_GONE)
		}
		empty, err := o.isDriveEmpty(ctx, p, d)
		switch {
		case empty && !force && p.Disposition(d.ID) == shardmove.Staying: // writes to the drive may be in flight
			return Change{}, reject(CodeNotEmpty, "this drive is still in use, although it is empty now. Drain it first: `holdfast admin drive drain %s --wait`", plaintext.ShellWord(d.ID.String()[:shortIDLen], "DRIVE"))
		case empty && p.Disposition(d.ID) == shardmove.Leaving:
			// The removal is conditional on the layout version, because the node's drain may have
			// been canceled in the meantime.
			_, err := shardmove.CompleteRemoval(ctx, o.cfg.Metadata, o.cfg.Now().UnixMilli(), d.ID, metapb.Drive_RETIRED, p.View.Version)
			return p.newDriveChange(d, true, StateRetired, "was empty and is removed; you can unplug it"), err
		case !force:
			return Change{}, p.notEmptyError(d, err)
		}
		warnings, err := check(ctx, p, []*cluster.DriveView{d})
		if err != nil {
			return Change{}, err
		}
		c := p.newDriveChange(d, true, StateGone, "is removed; its data is being rebuilt on other drives, see `holdfast admin repair status`")
		c.Warnings = warnings
		return c, o.markDrivesLost(ctx, p, []*cluster.DriveView{d})
	})
}

func (cs *clusterState) notEmptyError(d *cluster.DriveView, checkErr error) error {
	id := d.ID.String()[:shortIDLen]
	holds := pluralize(int(d.Status.Shards), "shard") + " and " + pluralize(cs.replicaCounts()[d.ID], "metadata replica")
	if checkErr != nil {
		holds = "data, or could not be verified as empty"
	}
	return reject(CodeNotEmpty, "this drive still holds %s. Drain it first: `holdfast admin drive drain %s --wait`. If it has failed permanently, use --force to rebuild its data on other drives", holds, plaintext.ShellWord(id, "DRIVE"))
}

// metadataScanTimeout limits how long a command scans the metadata for references to a drive. A
// full scan of a large cluster takes minutes. The limit does not apply to drains, because drained
// drives are retired in the background.
const metadataScanTimeout = 10 * time.Second

// isDriveEmpty reports whether the drive is unused. It is unused if no data record references it
// and it holds no replica of any group.
func (o *Operator) isDriveEmpty(ctx context.Context, cs *clusterState, d *cluster.DriveView) (bool, error) {
	for i := range cs.groups {
		if len(cs.groups[i].Members) == 0 {
			return false, kind.New(kind.Unavailable, "cannot determine whether the drive is empty, because metadata group %d is not responding; try again", cs.groups[i].Group)
		}
	}
	if cs.replicaCounts()[d.ID] > 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, metadataScanTimeout)
	defer cancel()
	referenced, err := shardmove.AnyGroupReferencesDrive(ctx, o.cfg.Metadata, d.ID, map[id.Drive]uint32{})
	return !referenced && err == nil, err
}

// checkSafeToLose returns an error if marking the drives as lost would make their data impossible
// to rebuild.
func (o *Operator) checkSafeToLose(ctx context.Context, cs *clusterState, drives []*cluster.DriveView) (warnings []string, err error) {
	lost := map[id.Drive]bool{}
	for _, d := range drives {
		lost[d.ID] = true
	}
	if err := o.checkMinIOFiles(ctx, cs, drives...); err != nil {
		return nil, err
	}
	if err := cs.checkRemainingDrives(lost, true); err != nil {
		return nil, err
	}
	// Ignore the error if the scheme has never been changed, because all data then has at least as
	// much parity as the cluster's scheme.
	if err := o.requireSchemeUsage(ctx, cs); err != nil && !cs.View.SchemeSet.IsZero() {
		return nil, err
	}
	reports := o.collectReports(ctx, cs)
	cs.data = cs.inspectData(reports)
	proven, err := cs.checkDataSurvives(lost, reports)
	if err == nil {
		err = cs.checkQuorumsSurvive(lost)
	}
	if err != nil || proven {
		return nil, err
	}
	return o.checkNoDataDependsOn(ctx, cs, lost, reports)
}

// markDrivesLost marks the drives as lost, provided that the layout has not changed since cs was
// read. Without that condition, two concurrent removals could each pass the safety check and
// together lose data.
func (o *Operator) markDrivesLost(ctx context.Context, cs *clusterState, drives []*cluster.DriveView) error {
	version, err := cs.View.Version, error(nil)
	for _, d := range drives {
		if version, err = shardmove.CompleteRemoval(ctx, o.cfg.Metadata, o.cfg.Now().UnixMilli(), d.ID, metapb.Drive_GONE, version); err != nil {
			return err
		}
	}
	return nil
}

// AddDrive adds a drive to the named node, using the directory at path. An empty node name means
// this node.
func (o *Operator) AddDrive(ctx context.Context, node, path string) (Change, error) {
	n, p, path, err := o.resolveNodePath(ctx, node, path)
	if err != nil {
		return Change{}, err
	}
	for _, d := range p.nodeDrives(n.ID) {
		if isInUse(d) && d.Alive && filepath.Clean(d.Status.Path) == path {
			return p.newDriveChange(d, false, p.driveStateName(d), "is already in use"), nil
		}
	}
	switch n.State { // an empty drive on a draining node would be retired immediately
	case metapb.Node_DRAINING:
		return Change{}, reject(CodeInvalid, "cannot add a drive to a node that is being drained. To keep the node, first run `holdfast admin node undrain %s`", plaintext.ShellWord(p.nodeName(n.ID), "NODE"))
	case metapb.Node_GONE:
		return Change{}, nodeRemovedError()
	}
	var drive id.Drive
	if o.isLocal(n) {
		drive, err = o.addLocalDrive(ctx, path)
	} else {
		var a addDriveResponse
		a, err = callNode[addDriveResponse](ctx, o, n, methodAddDrive, directoryRequest{path})
		drive = a.Drive
	}
	if err != nil {
		return Change{}, asRejection(err)
	}
	o.awaitLayoutChange(ctx)
	view := &cluster.DriveView{ID: drive, Node: n.ID}
	view.Status.Path = path
	c := p.newDriveChange(view, true, StateActive, "is in use; data is moving to it, see `holdfast admin rebalance status --watch`")
	if p.isUnprotected() {
		c = p.newDriveChange(view, true, StateActive, "is added; it stays empty until you raise scheme 1+0 with `holdfast admin scheme set`")
	}
	c.Warnings = []string{"add " + path + " to the node's --data if it is not listed there, or the drive will be missing after the next restart"}
	return c, nil
}

// addLocalDrive adds a drive to this node, using the directory at path.
func (o *Operator) addLocalDrive(ctx context.Context, path string) (id.Drive, error) {
	if o.cfg.AddDrive == nil {
		return id.Drive{}, reject(CodeUnsupported, "this is a front node and has no drives: set --node to the node that has the directory, or restart this node with --data %s", path)
	}
	if !filepath.IsAbs(path) {
		return id.Drive{}, reject(CodeInvalid, "%q is not an absolute path", path)
	}
	return o.cfg.AddDrive(ctx, filepath.Clean(path))
}
