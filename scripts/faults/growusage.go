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
	// maxPaddingPercent is how much the shards of the objects may exceed the size that the scheme
	// implies, because blocks are padded.
	maxPaddingPercent = 5
	// maxOrphanPercent limits the size of the other shards before the orphan sweep has run. Killed
	// nodes leave the shards of interrupted writes and moves behind. These take 10 to 20%, whereas
	// keeping the old shards of the last change would add over 100%.
	maxOrphanPercent = 33
	// sweepTime is long enough for the two rounds in which the sweep finds and deletes an orphan.
	sweepTime = 31 * time.Minute
)

// checkDiskUsage stops the cluster, and compares all shards on its drives with the size that the
// scheme implies. It returns the scheme.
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
