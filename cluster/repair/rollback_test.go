package repair

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"holdfast/cluster"
	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
)

func TestStaleRecordsAreRelinkedAfterRollback(t *testing.T) {
	reencode := func(laterAttempts int) func(*testEnv, fanout.Ref) {
		return func(w *testEnv, ref fanout.Ref) {
			w.writeGeneration(ref)
			must(w.t, w.repair.cfg.Shards.(*fanout.Fanout).Delete(w.t.Context(), ref.Data, ref.Drives))
			_, err := w.repair.coordinator().ReserveGenerations(w.t.Context(), ref.Data.Group(), slices.Repeat([][]byte{ref.Data[:]}, laterAttempts))
			must(w.t, err)
		}
	}
	for name, makeStale := range map[string]func(*testEnv, fanout.Ref){
		"moved": func(w *testEnv, ref fanout.Ref) {
			var moves []shardmove.Move
			for i := range ref.Drives {
				moves = append(moves, shardmove.Move{Index: i, To: ref.Drives[(i+1)%len(ref.Drives)]})
			}
			must(w.t, shardmove.Swap(w.t.Context(), w.meta, 1, ref, moves))
		},
		"re-encoded":                    reencode(0),
		"re-encoded and reserved again": reencode(2),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestEnv(t, 6)
				ref := w.allRefs()[0]
				makeStale(w, ref)
				w.reapAndSweep() // must keep the last copy, even without a pending recovery
				must(t, cluster.RecordUnannouncedRollback(t.Context(), w.meta, "test", w.repair.cfg.Now()))
				all, err := cluster.SyncRecoveries(t.Context(), w.meta, nil)
				must(t, errors.Join(err, w.repair.scrubAfterRecovery(t.Context(), all)))
				w.repair.sweep(t.Context(), nil) // reports the record
				w.repair.runIteration(t.Context())
				w.readAll()
				w.checkShardsMatchRecords()
			})
		})
	}
}

func TestSweepKeepsOrphansAfterRollback(t *testing.T) {
	w := newTestEnv(t, 6)
	w.writeGeneration(w.allRefs()[0])
	want := w.countShards()
	must(t, cluster.RecordUnannouncedRollback(t.Context(), w.meta, "test", w.repair.cfg.Now()))
	if w.reapAndSweep(); w.countShards() != want {
		t.Errorf("%d shards exist before the acknowledgment, want %d", w.countShards(), want)
	}
	all, err := cluster.SyncRecoveries(t.Context(), w.meta, nil)
	must(t, errors.Join(err, all.Acknowledge(t.Context(), w.meta)))
	w.reapAndSweep()
	w.checkShardsMatchRecords()
}
