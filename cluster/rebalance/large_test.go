package rebalance

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// smallPages limits the page size, so that scans of few records take many queries.
type smallPages struct{ shardmove.Metadata }

func (p smallPages) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if s := q.GetScanData(); s != nil {
		s.Limit = min(s.Limit, 10)
	}
	return p.Metadata.Query(ctx, group, q)
}

// noMembers disables the scans for retirement.
func noMembers(context.Context) map[uint32][]id.Drive { return nil }

// startLargeDrain starts a drain in which the survey of each group takes about 100 seconds.
func startLargeDrain(t *testing.T) (w *testEnv, b *Rebalancer, leaving id.Drive) {
	w = newTestEnv(t, scheme42, 3, 3)
	w.putObjects(100*testGroups, 17_000)
	leaving = w.layout.View().Drives[0].ID
	w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
	cfg := w.config()
	cfg.Metadata, cfg.recordsPerSecond = smallPages{cfg.Metadata}, 1
	cfg.Members = noMembers
	b, stop := w.start(cfg)
	t.Cleanup(stop)
	return w, b, leaving
}

// Another drive goes offline and returns during the survey of each group.
func TestLargeDrainCompletesDespiteFlappingDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, leaving := startLargeDrain(t)
		for n := 0; w.bytesByDrive()[leaving] > 0; n++ {
			if n == 30 {
				t.Fatalf("%d bytes are left", w.bytesByDrive()[leaving])
			}
			time.Sleep(85 * time.Second)
			w.layout.updateDrive(w.layout.View().Drives[4].ID, func(d *cluster.DriveView) { d.Since = time.Now() })
		}
	})
}

// Shards start to move after the first group is surveyed, but Surveyed stays false until all groups
// are.
func TestLargeDrainMovesBeforeSurveyCompletes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, b, _ := startLargeDrain(t)
		all := int64(w.countMisplaced())
		time.Sleep(200 * time.Second)
		if p := b.Progress(); p.MovedShards == 0 || p.Surveyed {
			t.Errorf("after the survey of one group: %+v", p)
		}
		w.waitFor("counted", func() bool { return b.Progress().Surveyed })
		synctest.Wait()
		if p := b.Progress(); p.LeftShards != int64(w.countMisplaced()) || p.MovedShards+p.LeftShards != all {
			t.Errorf("%d of %d shards are left: %+v", w.countMisplaced(), all, p)
		}
	})
}
