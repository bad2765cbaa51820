package drive

import (
	"cmp"
	"context"

	"holdfast/internal/sysinfo"
	"holdfast/node"
	"holdfast/node/drive/index"
	"holdfast/node/drive/shard"
)

// rotationalBlobBytes is the default for Config.BlobBytes on a hard disk. A blob file costs two more
// seeks to write than a log record, and one more to read. Below this size, that takes longer than
// the copying that garbage collection of the log needs.
const rotationalBlobBytes = 1 << 20

// adaptToDisk detects a hard disk, and fills in the defaults that depend on the kind of disk. The
// drive's directory must exist.
func (c *Config) adaptToDisk() {
	c.Rotational = c.Rotational || sysinfo.LocateDisk(c.Path).Rotational
	if c.Rotational {
		c.BlobBytes = cmp.Or(c.BlobBytes, rotationalBlobBytes)
	}
	c.BlobBytes = cmp.Or(c.BlobBytes, defaultBlobBytes)
}

// readAhead starts loading block n of a shard from a hard disk, along with later blocks that the
// caller has announced with node.WithReadEnd. This replaces the kernel's read-ahead, which takes
// several seeks to speed up in a blob file, and loads unrelated shards from the log.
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
