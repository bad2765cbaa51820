package drive

import (
	"cmp"
	"context"

	"holdfast/internal/sysinfo"
	"holdfast/node"
	"holdfast/node/drive/index"
	"holdfast/node/drive/shard"
)

// rotationalBlobBytes is the default for Config.BlobBytes on a hard disk. Compared with a log
// record, a blob file takes two more seeks to write and one more to read. For smaller shards, these
// seeks cost more than copying the shard when the log is garbage collected.
const rotationalBlobBytes = 1 << 20

// applyDiskDefaults detects whether the drive is on a hard disk, and sets the defaults that depend
// on the disk type. The drive's directory must exist.
func (c *Config) applyDiskDefaults() {
	c.Rotational = c.Rotational || !c.SkipDiskDetection && sysinfo.LocateDisk(c.Path).Rotational
	if c.Rotational {
		c.BlobBytes = cmp.Or(c.BlobBytes, rotationalBlobBytes)
	}
	c.BlobBytes = cmp.Or(c.BlobBytes, defaultBlobBytes)
}

// readAhead starts loading block n of a shard from a hard disk, along with the later blocks that
// the caller has requested with node.WithReadEnd. It replaces the kernel's read-ahead, which ramps
// up over several seeks in a blob file, and loads unrelated shards from the log.
func (d *Drive) readAhead(ctx context.Context, e index.Entry, n int) {
	if !d.cfg.Rotational {
		return
	}
	switch end := min(node.ReadEnd(ctx), e.Blocks()); {
	case end <= n:
	case e.Blob != 0:
		d.blobs.ReadAhead(e.Blob, e.Spec, n, end)
	default:
		from, to := blockOffset(e.Spec, n), blockOffset(e.Spec, end-1)+e.BlockSize(end-1)+shard.TrailerLen
		d.shard.ReadAhead(e.Location, int64(from), int64(to-from))
	}
}
