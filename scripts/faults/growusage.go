package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/scripts/faults/census"
)

const (
	// maxPaddingPercent is the maximum storage overhead of block padding, as a percentage of the
	// expected size of all shards.
	maxPaddingPercent = 5
	// maxOrphanPercent is the maximum size of orphan shards before the sweep has run, as a
	// percentage of the expected size of all shards. Writes and moves that are interrupted by a
	// kill leave 10 to 20%. Leaking the old shards of the last scheme change would add over 100%.
	maxOrphanPercent = 33
	// sweepTime is how long to wait for the orphan sweep, which needs two passes to find and delete
	// an orphan.
	sweepTime = 31 * time.Minute
)

// checkDiskUsage stops the cluster and checks that the total size of its shards matches the
// expected size for its erasure coding scheme. It returns the scheme.
func (t *growTest) checkDiskUsage(ctx context.Context) (erasure.Scheme, error) {
	f := t.fleet
	s, err := t.awaitStatus(ctx, "the old shards are deleted", func(s *operations.Status) bool {
		return s.Schemes.Done && f.isRebalanced(s) && s.Repair.Garbage == 0
	})
	if err != nil {
		return erasure.Scheme{}, err
	}
	// The rebalancer deletes the old copies of moved shards after --reclaim-after.
	delay, orphanPercent := 2*reclaimAfter, int64(maxOrphanPercent)
	if t.awaitSweep {
		delay, orphanPercent = sweepTime, 0
		t.page.Logf("waiting %s for the orphan sweep", delay)
	}
	if err := errors.Join(sleep(ctx, delay), f.forEachNode((*member).stop)); err != nil {
		return erasure.Scheme{}, err
	}
	found, err := census.Verify(ctx, census.Config{Drives: f.drivePaths()})
	if err != nil {
		return erasure.Scheme{}, err
	}
	t.page.RecordCheck("%s", found)
	if err := found.Err(); err != nil {
		return erasure.Scheme{}, err
	}
	var objects int64
	for _, d := range s.Schemes.Data {
		objects += d.Bytes
	}
	small := s.Capacity.SmallObjectOverhead
	want := found.Scheme.StoredBytes(objects) + small
	summary := fmt.Sprintf("%.1f MB of objects take %.1f MB in their shards, and orphans take %.1f MB; scheme %s implies %.1f MB, including %.1f MB extra for small objects",
		float64(objects)/1e6, float64(found.Bytes)/1e6, float64(found.OrphanBytes)/1e6, found.Scheme, float64(want)/1e6, float64(small)/1e6)
	switch {
	case found.Unsafe > 0:
		return erasure.Scheme{}, fmt.Errorf("%d records would not survive the loss of a node", found.Unsafe)
	case found.Bytes < want || found.Bytes > want+want*maxPaddingPercent/100 || found.OrphanBytes > want*orphanPercent/100,
		small > int64(found.Records*found.Scheme.M)*erasure.SealedChunk:
		return erasure.Scheme{}, errors.New(summary)
	}
	t.page.RecordCheck("%s", summary)
	return found.Scheme, nil
}
