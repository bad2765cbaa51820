package rebalance

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// hookedMetadata calls one-shot hooks after a GetData query and before a swap.
type hookedMetadata struct {
	shardmove.Metadata
	afterGetData, beforeSwap func()
}

func (m *hookedMetadata) Query(ctx context.Context, g uint32, q *metapb.Query) (*metapb.Answer, error) {
	a, err := m.Metadata.Query(ctx, g, q)
	if then := m.afterGetData; q.GetGetData() != nil && then != nil {
		m.afterGetData = nil
		then()
	}
	return a, err
}

func (m *hookedMetadata) Apply(ctx context.Context, g uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if first := m.beforeSwap; cmd.GetSwapDrives() != nil && first != nil {
		m.beforeSwap = nil
		first()
	}
	return m.Metadata.Apply(ctx, g, cmd)
}

// Another leader moves a shard back to the drive from which this node is deleting its old copy.
// Whichever operation finishes last must detect the missing shard.
func TestShardMovedBackDuringDeletionIsQueuedForRepair(t *testing.T) {
	for _, swapFirst := range []bool{true, false} {
		w := newTestEnv(t, scheme42, 4, 3)
		w.putObjects(1, 30_000)
		ref := w.refs()[0]
		s := node.Shard{Data: ref.Data, Index: 0}
		old, now := ref.Drives[0], id.Drive{}
		for _, d := range w.driveIDs() {
			if !slices.Contains(ref.Drives, d) {
				now = d
			}
		}
		must(t, w.shards.Rebuild(t.Context(), ref, []int{0}, []id.Drive{now}))
		must(t, shardmove.Swap(t.Context(), w.meta, 1, ref, []shardmove.Move{{Index: 0, To: now}}))
		ref.Drives = slices.Clone(ref.Drives)
		ref.Drives[0] = now // the copy on the old drive is now a leftover
		cfg := w.config()
		meta := &hookedMetadata{Metadata: cfg.Metadata}
		cfg.Metadata = meta
		b, err := New(cfg)
		must(t, err)
		back := relocation{index: 0, from: now, to: old}
		if swapFirst {
			b.leftovers.add(leftover{s, old}, time.Time{})
			meta.afterGetData = func() { must(t, shardmove.Swap(t.Context(), w.meta, 1, ref, []shardmove.Move{{Index: 0, To: old}})) }
			b.deleteLeftovers(t.Context())
		} else {
			meta.beforeSwap = func() { must(t, w.drives[old].Delete(t.Context(), []node.Shard{s})) }
			must(t, b.relocate(t.Context(), ref, back))
		}
		if _, err := w.drives[old].Stat(t.Context(), s); err == nil {
			t.Fatal("the shard was not deleted")
		}
		queued := 0
		_, err = shardmove.EachRecord(t.Context(), w.meta, ref.Data.Group(), shardmove.RepairQueueQuery, func(d *metapb.DataRecord) error {
			queued++
			return nil
		})
		if must(t, err); queued != 1 {
			t.Errorf("swapFirst = %t: %d data IDs are queued for repair, want 1", swapFirst, queued)
		}
	}
}

func TestLeftoversAreKeptUntilStandbyHasTheMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(30, 30_000)
		leaving := w.layout.View().Drives[1].ID
		old, _ := w.drives[leaving].Contents()
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		cfg := w.config()
		cfg.StandbyLag = func(uint32) time.Duration { return 10 * time.Minute }
		_, stop := w.start(cfg)
		defer stop()
		w.waitFor("empty", func() bool { return w.bytesByDrive()[leaving] == 0 })
		time.Sleep(5 * time.Minute)
		if left, _ := w.drives[leaving].Contents(); len(left) != len(old) {
			t.Errorf("within the lag, %d of %d old shards are left", len(left), len(old))
		}
		time.Sleep(10 * time.Minute)
		if left, _ := w.drives[leaving].Contents(); len(left) != 0 {
			t.Errorf("after the lag, %d old shards are left", len(left))
		}
	})
}

func TestHoldPausesMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 3, 3)
		w.putObjects(10, 30_000)
		leaving, end := w.layout.View().Drives[1].ID, time.Now().Add(2*time.Minute)
		before, cfg := w.bytesByDrive()[leaving], w.config()
		cfg.IsHeld = func() bool { return time.Now().Before(end) }
		w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		_, stop := w.start(cfg)
		defer stop()
		time.Sleep(time.Until(end) - time.Second)
		if left := w.bytesByDrive()[leaving]; left != before {
			t.Errorf("during the hold, %d of %d bytes are left", left, before)
		}
		w.waitFor("empty", func() bool { return w.bytesByDrive()[leaving] == 0 })
	})
}
