package repair

import (
	"context"
	"io"
	"testing"

	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
	"holdfast/node/sketch"
)

// Like unread shards, unread objects must make a scrub incomplete so that it is repeated.
func TestDeepScrubWithUnreadObjectsIsIncomplete(t *testing.T) {
	w := newTestEnv(t, 6)
	w.repair.cfg.ReadObjects = func(context.Context, uint32, io.Writer, func(float64)) (ObjectCounts, error) {
		return ObjectCounts{Unread: 1}, nil
	}
	if whole := w.repair.scrub(t.Context(), true); whole || !w.repair.Stats().Incomplete {
		t.Errorf("scrub was reported as complete: %+v", w.repair.Stats())
	}
}

// sketchlessDrive simulates a drive on a node too old to compute sketches.
type sketchlessDrive struct{ *nodetest.Drive }

func (d sketchlessDrive) Verify(ctx context.Context, s node.Shard, _ *sketch.Sketch) error {
	return d.Drive.Verify(ctx, s, nil)
}

// One of six nodes runs the previous release and has a silently corrupted shard.
func TestUncomparedShardCountsAsUnread(t *testing.T) {
	w := newTestEnv(t, 6)
	w.corruptSilently(5)
	w.routes.Add(sketchlessDrive{w.drives[5]})
	w.repair.scrub(t.Context(), false)
	if st := w.repair.Stats(); st.Inconsistent == 0 && st.Unread == 0 {
		t.Errorf("scrub completed without findings: %+v", st)
	}
}
