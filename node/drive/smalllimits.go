package drive

import (
	"cmp"

	"github.com/dgraph-io/badger/v4"
)

// The sizes that Config.SmallLimits selects. A segment holds a few dozen small shards, and a few
// memtable flushes create tables in several levels.
const (
	smallMemTable     = 512 << 10 // limits a transaction to 75 KiB and about 800 keys
	smallSegmentBytes = 128 << 10
	smallTableBytes   = 128 << 10
	smallLevelBytes   = 256 << 10
	smallLevel0Tables = 2
)

// applySmallLimits fills in the sizes that are not set, if c.SmallLimits is true.
func (c *Config) applySmallLimits() {
	if c.SmallLimits {
		c.MemTableBytes = cmp.Or(c.MemTableBytes, smallMemTable)
		c.SegmentBytes = cmp.Or(c.SegmentBytes, smallSegmentBytes)
	}
}

// withLevelLimits returns o with small tables and levels if c.SmallLimits is true, and unchanged
// otherwise.
func (c *Config) withLevelLimits(o badger.Options) badger.Options {
	if !c.SmallLimits {
		return o
	}
	return o.WithBaseTableSize(smallTableBytes).WithBaseLevelSize(smallLevelBytes).WithNumLevelZeroTables(smallLevel0Tables)
}
