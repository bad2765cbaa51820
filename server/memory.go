package server

import (
	"math"
	"os"
	"runtime/debug"

	"holdfast/internal/quantity"
	"holdfast/node/cache"
)

// baseMemory and driveMemory are the memory in bytes that a node and each of its drives need under
// load.
const baseMemory, driveMemory = 150 << 20, 150 << 20

// fitMemory adapts the memory defaults to limit, the cgroup's memory limit in bytes (0 if
// unlimited), and warns about settings that exceed it. It returns the upper bound for the default
// heap limit.
func (c *config) fitMemory(limit int64) (maxHeap int64) {
	if limit == 0 {
		return math.MaxInt64
	}
	n := &c.Network
	if n.ReadCacheIsDefault {
		if n.ReadCache = min(n.ReadCache, limit/8); n.ReadCache < cache.MinBytes {
			n.ReadCache = 0
		}
	}
	// The read cache is outside the heap. A quarter of the rest is left for mapped files and the
	// kernel.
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
		c.Logger.Warn("the memory settings exceed the cgroup's limit, so the kernel may kill this process; lower --memory-limit, GOMEMLIMIT or --read-cache",
			"limit", quantity.FormatBytes(limit), "heap", quantity.FormatBytes(heap), "read_cache", quantity.FormatBytes(n.ReadCache))
	}
	if need := baseMemory + driveMemory*int64(len(c.Data)); limit < need {
		c.Logger.Warn("the cgroup's memory limit is too small for this node's drives, so the kernel may kill this process under load; raise the limit",
			"limit", quantity.FormatBytes(limit), "drives", len(c.Data), "recommended", quantity.FormatBytes(need))
	}
	return maxHeap
}
