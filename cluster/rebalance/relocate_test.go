package rebalance

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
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

// The shards of unreadable data must leave a draining drive intact, because the missing drives can
// return.
func TestDrainMovesShardsOfUnreadableData(t *testing.T) {
	offline := func(w *testEnv, d id.Drive) {
		w.drives[d].SetOffline(true)
		w.layout.updateDrive(d, func(d *cluster.DriveView) { d.Alive = false })
	}
	lose := func(w *testEnv, d id.Drive) {
		offline(w, d)
		w.loseDrives(d)
	}
	for name, damage := range map[string]func(*testEnv, fanout.Ref){
		"offline drives": func(w *testEnv, ref fanout.Ref) { offline(w, ref.Drives[1]); offline(w, ref.Drives[2]) },
		"lost drives":    func(w *testEnv, ref fanout.Ref) { lose(w, ref.Drives[1]); lose(w, ref.Drives[2]) },
		"marked as lost": func(w *testEnv, ref fanout.Ref) {
			must(t, shardmove.Swap(w.t.Context(), w.meta, 0, ref, []shardmove.Move{{Index: 1}, {Index: 2}}))
		},
		"lost drives during a scheme change": func(w *testEnv, ref fanout.Ref) {
			lose(w, ref.Drives[1])
			lose(w, ref.Drives[2])
			_, err := shardmove.Coordinator{Metadata: w.meta, Now: time.Now}.ReserveGenerations(w.t.Context(), ref.Data.Group(), [][]byte{ref.Data[:]})
			must(t, err)
			w.layout.update(func(v *cluster.View) { v.Scheme = erasure.Scheme{K: 2, M: 2} })
		},
		// The record looks readable, so the data is queued for a rebuild, which never succeeds.
		"a lost drive and a corrupt shard": func(w *testEnv, ref fanout.Ref) {
			lose(w, ref.Drives[1])
			w.drives[ref.Drives[2]].FlipBit(ref.Layout.Shard(ref.Data, 2), 0, 9)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestEnv(t, erasure.Scheme{K: 2, M: 1}, 6, 1)
				w.putObjects(1, 300_000)
				ref := w.refs()[0]
				damage(w, ref)
				if w.read(t.Context(), "key0") == nil {
					t.Fatal("the object is still readable")
				}
				before, leaving := w.refs()[0], ref.Drives[0]
				w.setDriveState(leaving, metapb.Drive_DRAINING)
				w.layout.updateDrive(leaving, func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
				b, stop := w.start(w.config())
				defer stop()
				w.waitFor("the drive is retired and empty", func() bool {
					shards, _ := w.drives[leaving].Contents()
					return w.driveRecord(leaving).State == metapb.Drive_RETIRED && len(shards) == 0
				})
				after := w.refs()[0]
				if !slices.Equal(after.Drives[1:], before.Drives[1:]) {
					t.Errorf("the other shards changed from %s to %s", before.Drives, after.Drives)
				}
				must(t, w.drives[after.Drives[0]].Verify(t.Context(), ref.Layout.Shard(ref.Data, 0), nil))
				if p := b.Progress(); p.Drives[leaving].Shards != 0 {
					t.Errorf("progress = %+v", p)
				}
				if w.drives[ref.Drives[1]].SetOffline(false); !after.Drives[1].IsZero() {
					w.readAll()
				}
			})
		})
	}
}

// A move changes the record, which would make a rebuild that is in progress fail.
func TestDrainWaitsWhileRepairIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, erasure.Scheme{K: 2, M: 1}, 6, 1)
		w.putObjects(1, 300_000)
		ref := w.refs()[0]
		w.loseDrives(ref.Drives[1])
		w.layout.updateDrive(ref.Drives[0], func(d *cluster.DriveView) { d.State = metapb.Drive_DRAINING })
		w.repairs.busy.Store(true)
		_, stop := w.start(w.config())
		defer stop()
		if time.Sleep(time.Hour); w.countDataOn(ref.Drives[0]) == 0 {
			t.Fatal("the shard moved before the rebuild was attempted")
		}
		w.repairs.busy.Store(false)
		w.waitFor("the shard has moved", func() bool { return w.countDataOn(ref.Drives[0]) == 0 })
	})
}
