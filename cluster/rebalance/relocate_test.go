package rebalance

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/node"
	"holdfast/proto/metapb"
)

// A draining node that holds two shards of 4+2 is briefly offline, and one of the other four shards
// is corrupt. Shards rebuilt from those four would be corrupt too, and would replace intact ones.
func TestMoveSkipsUnverifiableRebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, scheme42, 4, 2)
		w.putObjects(1, 300_000)
		ref := w.refs()[0]
		var leaving []id.Drive
		for i, d := range ref.Drives {
			// two drives on the same node
			if j := slices.IndexFunc(ref.Drives[:i], func(o id.Drive) bool { return o[2] == d[2] }); j >= 0 {
				leaving = []id.Drive{ref.Drives[j], d}
			}
		}
		wrong := slices.IndexFunc(ref.Drives, func(d id.Drive) bool { return !slices.Contains(leaving, d) })
		w.drives[ref.Drives[wrong]].ForgeBlock(node.Shard{Data: ref.Data, Index: uint8(wrong)}, 0)
		down := func(is bool) {
			for _, name := range leaving {
				w.drives[name].SetOffline(is)
				w.layout.updateDrive(name, func(d *cluster.DriveView) { d.Alive, d.State = !is, metapb.Drive_DRAINING })
			}
		}
		down(true)
		b, stop := w.start(w.config())
		defer stop()
		time.Sleep(30 * time.Second)
		down(false)
		time.Sleep(5 * time.Minute)
		if moved := b.Progress().MovedShards; moved != 2 {
			t.Errorf("%d shards have moved, want 2", moved)
		}
		_ = w.read(t.Context(), "key0") // detects the corrupt shard if it is a data shard
		if err := w.read(t.Context(), "key0"); err != nil {
			t.Errorf("read failed although five of six shards were intact: %v", err)
		}
	})
}

// With only one parity shard, a rebuild can never be verified.
func TestCorruptShardOnDrainingDriveIsQueuedForRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 1}, 4, 1)
		w.putObjects(1, 300_000)
		ref := w.refs()[0]
		w.drives[ref.Drives[0]].FlipBit(node.Shard{Data: ref.Data}, 0, 9)
		w.layout.updateDrive(ref.Drives[0], func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		_, stop := w.start(w.config())
		defer stop()
		time.Sleep(30 * time.Second)
		if a, err := w.meta.Query(t.Context(), ref.Data.Group(), shardmove.RepairQueueQuery(nil)); err != nil || len(a.Data) != 1 {
			t.Errorf("on the repair queue: %v, %v", a, err)
		}
	})
}
