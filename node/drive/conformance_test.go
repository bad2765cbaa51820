package drive

import (
	"testing"

	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/vfstest"
	"holdfast/node"
)

// The suite runs twice: with all shards in the log, and with the larger shards in blob files.
func TestDriveConformance(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	for name, blobBytes := range map[string]int64{"Log": maxBlobBytes, "Files": 4096} {
		t.Run(name, func(t *testing.T) {
			nodetest.RunConformanceTests(t, func() node.Drive {
				cfg := testConfig(vfstest.MemoryDir(t))
				cfg.SegmentBytes, cfg.BlobBytes = 16<<20, blobBytes
				d := open(t, cfg)
				t.Cleanup(func() { closeDrive(t, d) })
				return d
			})
		})
	}
}
