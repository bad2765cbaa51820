package server

import (
	"math"
	"os"
	"runtime/debug"

	"holdfast/internal/quantity"
	"holdfast/node/cache"
)

// baseMemory is the memory in bytes that a node needs under load, and driveMemory is the additional
// memory that it needs per drive.
const baseMemory, driveMemory = 150 << 20, 150 << 20

// fitToMemoryLimit adjusts the default memory settings to fit the cgroup's memory limit, and logs a
// warning if they still do not fit. limit is in bytes, and 0 means unlimited. It returns an upper
// bound for the default heap limit.
func (c *config) fitToMemoryLimit(limit int64) (maxHeap int64) {
	if limit == 0 {
		return math.MaxInt64
	}
	n := &c.Network
	if n.ReadCacheIsDefault {
		if n.ReadCache = min(n.ReadCache, limit/8); n.ReadCache < cache.MinBytes {
			n.ReadCache = 0
		}
	}
	// The read cache is allocated outside the heap. Of the remaining memory, leave a quarter for
	// mapped files and the kernel.
	maxHeap = max(limit-n.ReadCache, limit/4) / 4 * 3
	c.shardBufferBytes = maxHeap / 4
	heap := c.MemoryLimit
	if set := debug.SetMemoryLimit(-1); heap == 0 && os.Getenv("GOMEMLIMIT") != "" {
		heap = set
	}
	if heap == 0 {
		heap = maxHeap
	}
	if heap >= limit-n.ReadCache {
		c.Logger.Warn("the memory settings exceed the cgroup's limit; lower --memory-limit, GOMEMLIMIT or --read-cache",
			"limit", quantity.FormatBytes(limit), "heap", quantity.FormatBytes(heap), "read_cache", quantity.FormatBytes(n.ReadCache))
	}
	if need := baseMemory + driveMemory*int64(len(c.driveDirs())); limit < need {
		c.Logger.Warn("the cgroup's memory limit is too small for this node's drives; raise the limit",
			"limit", quantity.FormatBytes(limit), "drives", len(c.driveDirs()), "recommended", quantity.FormatBytes(need))
	}
	return maxHeap
}
