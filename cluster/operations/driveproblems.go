package operations

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/health"
	"holdfast/internal/plaintext"
	"holdfast/internal/quantity"
	"holdfast/node"
	"holdfast/proto/metapb"
)

const (
	// diskAdvice is the default advice for a failed drive.
	diskAdvice = "Check the disk. The node reopens the drive once the disk works; after a remount or replacement, restart the node"
	// drainAdviceReadErrors is the number of read errors at which the status advises draining a
	// drive. Working disks develop an occasional bad sector.
	drainAdviceReadErrors = 10
	// largerDriveAdvice is the advice for a metadata drive that has too little space.
	largerDriveAdvice = "Delete objects, or add a larger metadata drive and drain this one"
)

// describeDrive returns the subject of a drive's problems, and the drive's name in their messages.
func (cs *clusterState) describeDrive(d *cluster.DriveView) (health.Subject, string) {
	return health.Subject{Node: d.Node.String(), Drive: d.ID.String()}, fmt.Sprintf("drive %s (%s:%s)", d.ID.String()[:shortIDLen], cs.nodeName(d.Node), d.Status.Path)
}

// addDriveProblem adds the problem that keeps a drive from doing its work, if there is one.
func (cs *clusterState) addDriveProblem(l *health.List, d *cluster.DriveView, repairDelay time.Duration) {
	subject, name := cs.describeDrive(d)
	switch n := cs.nodeByID(d.Node); {
	case d.State == metapb.Drive_GONE && !d.Removed:
		l.Add(health.DriveLost, subject, "Its data is being rebuilt on other drives", "%s is lost%s", name, formatReason(d.Status.Reason))
	case !isInUse(d):
	case d.Status.Out && n != nil && n.Alive:
		l.Add(health.DriveOffline, subject, cmp.Or(cs.advice[d.ID], diskAdvice), "%s is offline: %s", name, d.Status.Reason)
	case !d.Alive:
		remedy := fmt.Sprintf("If it is not back within %s, its data will be rebuilt on other drives", formatDuration(repairDelay))
		if cs.lacksRebuildSpace(d) {
			remedy = "Bring its node back or add drives, because the other drives have too little space to rebuild its data"
		} else if !cs.CanRebuild(d.ID) {
			remedy = fmt.Sprintf("Bring it back or replace it, because too few other drives are left to rebuild its data with scheme %s", cs.View.Scheme)
		}
		l.Add(health.DriveUnreachable, subject, remedy, "%s is unreachable since %s UTC%s", name, d.Since.UTC().Format(time.DateTime), formatReason(d.Status.Reason))
	case d.Status.ReadOnly && d.Metadata:
		l.Add(health.MetadataDriveFull, subject, largerDriveAdvice, "metadata %s is full, so uploads to its groups fail: %s", name, d.Status.Reason)
	case d.Status.ReadOnly:
		l.Add(health.DriveFull, subject, "Delete objects, add drives, or move other files off its file system", "%s is full: %s", name, d.Status.Reason)
	case cs.Disposition(d.ID) == shardmove.Leaving && cs.View.Settings.GetRebalancePaused():
		l.Add(health.RebalancePaused, subject, "Run `holdfast admin rebalance resume`", "%s cannot be drained, because data movement is paused", name)
	}
}

// lacksRebuildSpace reports whether only a lack of space keeps d from being rebuilt with the rest of its
// node.
func (cs *clusterState) lacksRebuildSpace(d *cluster.DriveView) bool {
	if d.Metadata || !isInUse(d) || !cs.IsNodeDown(d.ID) {
		return false
	}
	online := cs.filterDrives(func(d *cluster.DriveView) bool { return isDataDrive(d) && cs.Alive(d.ID) })
	return len(online) >= cs.View.Scheme.Shards() && cs.RebuildShortfall(cs.usage) > 0
}

// addRebuildProblem adds a problem if the shards of the nodes that are down do not fit on the other drives.
func (cs *clusterState) addRebuildProblem(l *health.List) {
	if i := slices.IndexFunc(cs.View.Drives, func(d cluster.DriveView) bool { return cs.lacksRebuildSpace(&d) }); i >= 0 {
		n := cs.View.Drives[i].Node
		l.Add(health.RebuildBlocked, health.Subject{Node: n.String()}, "Bring the node back, add drives or delete objects",
			"the data of node %s will not be rebuilt, because the other drives need about %s more free space", cs.nodeName(n), quantity.FormatBytes(cs.RebuildShortfall(cs.usage)))
	}
}

// addDriveWarnings adds the signs that a drive will soon be full or fail.
func (cs *clusterState) addDriveWarnings(l *health.List, d *cluster.DriveView) {
	if cs.driveStateName(d) != StateActive {
		return
	}
	subject, name := cs.describeDrive(d)
	st := &d.Status
	if used := 100 - st.FreeBytes*100/max(1, st.TotalBytes); d.Metadata && cs.Alive(d.ID) && !st.ReadOnly && st.TotalBytes > 0 && used >= metadataWarningPercent {
		l.Add(health.MetadataDriveFilling, subject, largerDriveAdvice, "metadata %s is %d%% full, and uploads fail when it is full", name, used)
	}
	if st.ReadErrors >= drainAdviceReadErrors {
		remedy := "Add a replacement if necessary, and run `holdfast admin drive drain " + plaintext.ShellWord(d.ID.String()[:shortIDLen], "DRIVE") + " --wait`"
		l.Add(health.DriveReadErrors, subject, remedy, "%s had %d read errors in the last %d days, so its disk may be failing", name, st.ReadErrors, node.ReadErrorDays)
	}
}

// formatReason returns reason in parentheses with a leading space, or "" if reason is empty.
func formatReason(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + reason + ")"
}
