package operations

import (
	"context"
	"slices"

	"holdfast/cluster"
)

// MinIOFiles describes MinIO's files during a takeover. Repair and rebalancing neither rebuild nor
// move them, and their parity can differ for each object.
type MinIOFiles struct {
	// AreNeeded reports whether some data may exist only in these files.
	AreNeeded func(context.Context) bool
	// AreOn reports whether the drive with the given path may hold such files.
	AreOn func(path string) bool
}

const minioFilesReason = "some data exists only in MinIO's files, which are neither moved nor rebuilt; see `holdfast admin import status minio`"

// dependsOnMinIOFiles reports whether data may need MinIO's files on any of the drives.
func (o *Operator) dependsOnMinIOFiles(ctx context.Context, drives ...*cluster.DriveView) bool {
	m := o.cfg.MinIOFiles
	if m == nil || !slices.ContainsFunc(drives, func(d *cluster.DriveView) bool { return m.AreOn(d.Status.Path) }) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	return m.AreNeeded(ctx)
}

// checkMinIOFiles returns an error if data may need MinIO's files on any of the drives that work. It
// ignores failed drives, whose shards must be rebuilt in any case.
func (o *Operator) checkMinIOFiles(ctx context.Context, cs *clusterState, drives ...*cluster.DriveView) error {
	working := slices.DeleteFunc(slices.Clone(drives), func(d *cluster.DriveView) bool { return !cs.Alive(d.ID) })
	if o.dependsOnMinIOFiles(ctx, working...) {
		return reject(CodeWouldLoseData, "wait until the conversion has finished: %s", minioFilesReason)
	}
	return nil
}

// warnAboutMinIOFiles qualifies the result of a drain or a removal.
func (o *Operator) warnAboutMinIOFiles(ctx context.Context, cs *clusterState, c *Change) {
	drives := cs.filterDrives(func(d *cluster.DriveView) bool { return d.ID.String() == c.ID || d.Node.String() == c.ID })
	if c.State != StateActive && o.dependsOnMinIOFiles(ctx, drives...) {
		c.Warnings = append(c.Warnings, "do not unplug or erase disks that still work: "+minioFilesReason)
	}
}
