package operations

import (
	"fmt"

	"holdfast/cluster"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/health"
	"holdfast/internal/quantity"
)

const (
	// largeWrite is the size in bytes of an object or part that the cluster should be able to store.
	largeWrite = 64 << 20
	// largeWriteDivisor scales down largeWrite for very small clusters. The size used is at most
	// the total capacity divided by largeWriteDivisor.
	largeWriteDivisor = 100
)

// Capacity returns the capacity of the cluster according to this node's View. It does not query
// other nodes.
func (o *Operator) Capacity() Capacity {
	p := clusterState{DriveSet: shardmove.NewDriveSet(withStandaloneNode(o.cfg.Layout.View()))}
	return p.capacity()
}

func (cs *clusterState) capacity() (c Capacity) {
	total, free := fileSystemSet{}, fileSystemSet{}
	online := int64(0)
	for _, d := range cs.filterDrives(isInUse) {
		if cs.Disposition(d.ID) != shardmove.Staying || d.Metadata {
			continue
		}
		if !total.testAndAdd(d) {
			c.Total += d.Status.TotalBytes
		}
		if cs.Alive(d.ID) { // each drive has its own log, even on a shared file system
			c.Reclaimable += d.Status.ReclaimableBytes
		}
		// A drive can fail while others on the same file system stay online.
		if cs.Alive(d.ID) && !free.testAndAdd(d) {
			c.Free += d.Status.FreeBytes
			online += d.Status.TotalBytes
		}
	}
	c.Offline = c.Total - online
	if s := cs.View.Scheme; s.K > 0 {
		pools, width := cs.placementPools()
		c.UsableFree = cs.objectBytes(pools, width)
		// The growth forecast uses the difference between Usable and UsableFree, so that difference
		// must depend only on the used space.
		c.Usable = c.UsableFree + (c.Total-c.Free-c.Reclaimable)/int64(s.Shards())*int64(s.K)
		c.SmallObjectOverhead = cs.usage.SmallDataOverhead(cs.View.SchemePolicy())
	}
	return c
}

// writeScheme returns the scheme that is currently used for large writes. It is narrower than the
// cluster's scheme while too few drives are online.
func (cs *clusterState) writeScheme() erasure.Scheme {
	return cs.View.LargeWriteScheme(cs.Candidates(cs.AcceptsShards))
}

// availableBytes returns the space that new shards can use on a drive's file system, given the
// reclaimable space on that file system.
func availableBytes(d *cluster.DriveView, reclaimable int64) int64 {
	if d.Status.ReadOnly {
		return 0
	}
	return max(0, d.Status.FreeBytes+reclaimable-d.Status.ReserveBytes)
}

// placementPools groups the drives by file system, skipping those that are offline or draining.
// width is the number of shards that each write stores, assuming that no drive is full. If too many
// drives are offline, width is less than the scheme's shard count.
func (cs *clusterState) placementPools() (pools []placement.Pool, width int) {
	index := map[fileSystem]int{}
	var reclaimable []int64 // by pool
	candidates := cs.candidates(nil)
	if cs.isUnprotected() {
		candidates = cs.View.UnprotectedCandidates(candidates)
	}
	for _, c := range candidates {
		if !c.Healthy || !cs.Alive(c.ID) {
			continue
		}
		d := cs.Drive(c.ID)
		key := fileSystem{d.Node, d.Status.FileSystem}
		i, ok := index[key]
		if !ok || key.fsID == 0 {
			i, pools = len(pools), append(pools, placement.Pool{})
			index[key], reclaimable = i, append(reclaimable, 0)
		}
		reclaimable[i] += d.Status.ReclaimableBytes
		c.Healthy = !d.Status.ReadOnly
		pools[i].Drives, pools[i].Free = append(pools[i].Drives, c), max(pools[i].Free, availableBytes(d, reclaimable[i]))
		width++
	}
	s := cs.writeScheme()
	return pools, max(min(width, s.Shards()), s.WriteQuorum())
}

// objectBytes returns how many bytes of object data fit into the pools. width is the number of
// shards that each write stores.
func (cs *clusterState) objectBytes(pools []placement.Pool, width int) int64 {
	return placement.Capacity(pools, width, cs.View.Scheme.M) * int64(cs.writeScheme().K)
}

// addSpaceProblem adds a problem if there is too little free space to store all shards of a large
// write. This can happen before any drive is marked as full, because a drive rejects any shard that
// does not fit without using the reserve.
func (cs *clusterState) addSpaceProblem(l *health.List, c Capacity) {
	s, large := cs.writeScheme(), min(largeWrite, c.Total/largeWriteDivisor)
	// Unavailable drives are reported separately.
	if c.UsableFree >= large || s.K == 0 || cs.writeTolerance(driveDomain) < 0 {
		return
	}
	const advice = "Delete objects or add drives"
	if pools, _ := cs.placementPools(); cs.objectBytes(pools, s.WriteQuorum()) < large {
		l.Add(health.WritesFailing, wholeCluster(), advice, "large writes fail, because too few drives have free space above their reserve: scheme %s needs %d", s, s.WriteQuorum())
	} else {
		l.Add(health.SpaceLow, wholeCluster(), advice, "large objects are written with reduced redundancy, because fewer than %d drives have free space above their reserve", s.Shards())
	}
}

// strandedSpaceProblems returns a message if more than half of the free space is unusable because
// of the placement rules.
func (cs *clusterState) strandedSpaceProblems(c Capacity) []string {
	pools, width := cs.placementPools()
	free := int64(0)
	for _, pool := range pools {
		free += pool.Free
	}
	stranded := free - c.UsableFree/int64(cs.writeScheme().K)*int64(width)
	if stranded <= max(free/2, largeWrite) || cs.writeTolerance(driveDomain) < 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s of free space cannot be used, because each object needs %d drives and the others fill up first. "+
		"Give drives, nodes and zones similar capacities", quantity.FormatBytes(stranded), width)}
}
