package operations

import (
	"context"
	"errors"
	"maps"
	"slices"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

var errDrivesNeeded = errors.New("operations: data depends on the drives being removed")

// checkDataSurvives returns an error if losing the given drives, in addition to those that are
// already missing, could cause data loss. proven is false if the shapes of the data leave that open,
// so that the data records must be scanned.
func (cs *clusterState) checkDataSurvives(lost map[id.Drive]bool, reports []nodeReport) (proven bool, err error) {
	affected := slices.DeleteFunc(slices.Clone(cs.data.shapes), func(s dataShape) bool {
		return !slices.ContainsFunc(s.drives, func(d *cluster.DriveView) bool { return lost[d.ID] })
	})
	alive := cs.isAnyAlive(lost)
	// Damage matters only when live drives are removed, because the shards of a dead drive are
	// already missing.
	if !alive && cs.data.exact && cs.weakest(affected, driveDomain, lost, damage{}) >= 0 {
		return true, nil
	}
	var queued int64
	for i := range reports {
		queued += reports[i].Repair.Queued
	}
	known := cs.data.damage
	if known.queued && cs.data.exact { // otherwise the shapes allow for the queue
		known.shards = max(known.shards, 1) // possibly on a drive that stays
	}
	// The scheme must tolerate the loss even if the stored data does, because writes continue.
	for _, s := range cs.schemesInUse() {
		if cs.weakest([]dataShape{cs.evenShape(s)}, driveDomain, lost, damage{}) < 0 {
			return false, reject(CodeWouldLoseData, "data would be lost: more shards per object could be missing than the %d that scheme %s tolerates. To avoid this, %s",
				s.M, s, cs.removalAlternative(lost))
		}
	}
	switch {
	case !alive:
		return false, nil
	case !cs.data.unbounded && !cs.data.crowded && cs.weakest(affected, driveDomain, lost, known) >= 0:
		return cs.data.exact, nil
	case queued > 0:
		return false, reject(CodeWouldLoseData, "data could be lost: %d objects are waiting for repair, and may need these drives. "+
			"Wait for the repair (`holdfast admin repair status`), or drain instead", queued)
	}
	return false, reject(CodeWouldLoseData, "data could be lost: some objects may have too few shards on the other drives until repair and rebalancing have finished "+
		"(`holdfast admin status`). Drain instead, which moves the data first")
}

// checkQuorumsSurvive returns an error if losing the given drives would leave a group without a
// quorum.
func (cs *clusterState) checkQuorumsSurvive(lost map[id.Drive]bool) error {
	for i := range cs.groups {
		g := &cs.groups[i]
		all, left := voters(g), 0
		for j := range all {
			if all[j].Ready() && !lost[all[j].Drive] {
				left++
			}
		}
		if quorum := len(all)/2 + 1; left < quorum {
			return reject(CodeWouldLoseMajority, "metadata would be lost: only %d of %d replicas of metadata group %d would remain, and it needs %d. To avoid this, %s",
				left, len(all), g.Group, quorum, cs.removalAlternative(lost))
		}
	}
	return nil
}

func (cs *clusterState) isAnyAlive(drives map[id.Drive]bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(drives)), cs.Alive)
}

// removalAlternative returns the advice for an operator who may not remove the drives.
func (cs *clusterState) removalAlternative(lost map[id.Drive]bool) string {
	if cs.isAnyAlive(lost) {
		return "drain it instead, which moves the data first"
	}
	return "bring other missing drives back first, or wait for the repair (`holdfast admin repair status`)"
}

// checkNoDataDependsOn returns an error if removing the unreachable drives in lost would make any
// data unreadable. It scans the data records, which decide the cases that checkDataSurvives cannot.
//
// In a large cluster, the check times out before all records have been scanned. The removal is then
// allowed with a warning if both of these conditions hold:
//
//   - The scheme is designed to survive the loss.
//   - No node knows of data that is missing shards or is concentrated on one node.
//
// Otherwise the operator must confirm that the risk is acceptable.
func (o *Operator) checkNoDataDependsOn(ctx context.Context, cs *clusterState, lost map[id.Drive]bool, reports []nodeReport) (warnings []string, err error) {
	scheme := cs.weakestScheme()
	drives, nodes := cs.countUnavailable(lost)
	if unwritten := scheme.Shards() - scheme.WriteQuorum(); drives+unwritten <= scheme.M {
		return nil, nil // a drive never holds two shards of the same data
	}
	limited, cancel := context.WithTimeout(ctx, metadataScanTimeout)
	defer cancel()
	switch err := o.scanForDependentData(limited, cs, lost); {
	case err == nil:
		return nil, nil
	case errors.Is(err, errDrivesNeeded):
		return nil, reject(CodeWouldLoseData, "data would be lost: some objects were written while other drives were offline, and cannot be read without the drives being removed. "+
			"Bring the drives back, for example by moving the disks to another machine. If they are permanently lost, confirm the loss with --lose-data")
	case limited.Err() == nil || ctx.Err() != nil:
		return nil, kind.Wrap(kind.Unavailable, err, "cannot check whether any objects depend on the drives being removed; try again")
	}
	if risk := cs.dataLossRisk(drives, nodes, reports); risk != "" {
		return nil, reject(CodeWouldLoseData, "data could be lost: there are too many objects to check them all, and %s. "+
			"Bring missing drives back, or wait for the repair (`holdfast admin repair status`). If they are permanently lost, accept the risk with --lose-data", risk)
	}
	return []string{"there are too many objects to check them all. None is known to depend on the removed drives, but objects written while other drives were offline might. " +
		"Keep the disks until `holdfast admin status` shows full redundancy"}, nil
}

// countUnavailable counts the data drives that are unreachable or listed in lost, ignoring retired
// drives. It also counts the nodes that those drives belong to.
func (cs *clusterState) countUnavailable(lost map[id.Drive]bool) (drives, nodes int) {
	on := map[id.Node]bool{}
	for i := range cs.View.Drives {
		if d := &cs.View.Drives[i]; !d.Metadata && d.State != metapb.Drive_RETIRED && (lost[d.ID] || !cs.Alive(d.ID)) {
			on[d.Node] = true
			drives++
		}
	}
	return drives, len(on)
}

// dataLossRisk returns a reason why data that has not been checked might depend on the unavailable
// drives. It returns "" if there is no such reason.
func (cs *clusterState) dataLossRisk(drives, nodes int, reports []nodeReport) string {
	beyond := drives > cs.weakestScheme().M
	if cs.data.exact {
		return "the placement of some does not rule out that they depend on these drives"
	}
	if beyond && nodes > 1 {
		return "drives are missing on several nodes"
	}
	for i := range reports {
		switch r := &reports[i]; {
		case r.err != nil && r.node.Alive:
			return "node " + cs.nodeName(r.node.ID) + " did not report its repair status"
		case r.Repair.Queued > 0:
			return "some are waiting for repair"
		case beyond && r.Rebalance.CrowdedData > 0:
			return "some have too many shards on one node"
		}
	}
	return ""
}

// scanForDependentData looks for data that depends on the unreachable drives in lost, by scanning
// the data records that reference those drives. It returns errDrivesNeeded as soon as it finds such
// data. It returns nil only after a complete scan.
func (o *Operator) scanForDependentData(ctx context.Context, cs *clusterState, lost map[id.Drive]bool) error {
	checkPage := func(page []*metapb.DataRecord) error {
		for _, d := range page {
			if ref, err := shardmove.RefFromRecord(d); err == nil && cs.dependsOn(ref, lost) {
				return errDrivesNeeded
			}
		}
		return nil
	}
	for d := range lost {
		for group := uint32(1); group <= o.cfg.Metadata.Groups() && !cs.Alive(d); group++ {
			if err := shardmove.EachPage(ctx, o.cfg.Metadata, group, shardmove.NewDataScan(d), checkPage); err != nil {
				return err
			}
		}
	}
	return nil
}

// dependsOn reports whether the data of ref would become unreadable if both the unreachable drives
// and the drives in lost were gone. It returns false if the data is already unreadable because
// other drives were marked as lost earlier.
func (cs *clusterState) dependsOn(ref fanout.Ref, lost map[id.Drive]bool) bool {
	gone, missing := 0, 0
	for _, d := range ref.Drives {
		switch fate := cs.Disposition(d); {
		case fate != shardmove.Staying && fate != shardmove.Leaving && !cs.Alive(d):
			gone++
		case lost[d] || !cs.Alive(d):
			missing++
		}
	}
	return gone <= ref.Layout.M && gone+missing > ref.Layout.M
}
