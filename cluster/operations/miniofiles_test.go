package operations

import (
	"context"
	"strings"
	"testing"

	"holdfast/erasure"
)

func TestUnconvertedDataKeepsItsDrives(t *testing.T) {
	w, ctx, needed := newFakeCluster(t, erasure.Scheme{K: 2, M: 2}, []int{2, 2, 2, 2}), t.Context(), true
	o := w.newOperator(func(c *Config) {
		c.MinIOFiles = &MinIOFiles{AreNeeded: func(context.Context) bool { return needed }, AreOn: func(path string) bool { return path == "/mnt/a" }}
	})
	if !o.collectStatus(ctx).Redundancy.ExcludesMinIOFiles || !o.checkStop(ctx).NeedsMinIOFiles {
		t.Error("the fault tolerance is not qualified")
	}
	_, err := o.DrainDrive(ctx, "node1:/mnt/a")
	wantRejection(t, err, CodeWouldLoseData)
	_, err = o.DrainNode(ctx, "node1")
	wantRejection(t, err, CodeWouldLoseData)
	_, err = o.RemoveDrive(ctx, "node1:/mnt/a", true)
	wantRejection(t, err, CodeWouldLoseData)
	w.kill(driveID(2, 0))
	if c, err := o.RemoveDrive(ctx, "node2:/mnt/a", true); err != nil || !strings.Contains(strings.Join(c.Warnings, ""), "MinIO") {
		t.Errorf("removal of a failed drive: %+v, %v", c, err)
	}
	if _, err := o.DrainDrive(ctx, "node0:/mnt/b"); err != nil {
		t.Errorf("drive without MinIO's files: %v", err)
	}
	needed = false
	if _, err := o.DrainDrive(ctx, "node1:/mnt/a"); err != nil || o.checkStop(ctx).NeedsMinIOFiles {
		t.Errorf("after the conversion: %v", err)
	}
}
