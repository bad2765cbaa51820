package repair

import (
	"bytes"
	"testing"
	"testing/synctest"

	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node"
	"holdfast/proto/metapb"
)

func (e *testEnv) allRefs() (refs []fanout.Ref) {
	e.t.Helper()
	for g := uint32(1); g <= e.meta.Groups(); g++ {
		_, err := shardmove.EachRecord(e.t.Context(), e.meta, g, shardmove.NewDataScan(id.Drive{}), func(rec *metapb.DataRecord) error {
			ref, err := shardmove.RefFromRecord(rec)
			refs = append(refs, ref)
			return err
		})
		must(e.t, err)
	}
	return refs
}

// writeGeneration writes the data of ref with scheme 3+3 to the same drives, but does not swap.
func (e *testEnv) writeGeneration(ref fanout.Ref) fanout.Ref {
	e.t.Helper()
	ctx, shards := e.t.Context(), e.repair.cfg.Shards.(*fanout.Fanout)
	var data bytes.Buffer
	must(e.t, shards.GetVerified(ctx, ref, func(b []byte) error { _, err := data.Write(b); return err }))
	generations, err := e.repair.coordinator().ReserveGenerations(ctx, ref.Data.Group(), [][]byte{ref.Data[:]})
	must(e.t, err)
	l := erasure.Layout{Scheme: erasure.Scheme{K: 3, M: 3}, BlockLen: erasure.BlockLen(3), Length: ref.Layout.Length, Generation: uint16(generations[0])}
	_, err = shards.Put(ctx, fanout.PutSpec{Data: ref.Data, Generation: l.Generation, Scheme: l.Scheme, Length: l.Length, Drives: ref.Drives, Margin: l.M}, &data)
	must(e.t, err)
	return fanout.Ref{Data: ref.Data, Layout: l, Drives: ref.Drives}
}

func (e *testEnv) reencodeAll() {
	e.t.Helper()
	for _, ref := range e.allRefs() {
		must(e.t, e.repair.coordinator().SwapLayout(e.t.Context(), e.writeGeneration(ref)))
	}
}

func (e *testEnv) countShards() (n int) {
	for _, d := range e.drives {
		n += len(e.shards(d))
	}
	return n
}

// A read keeps the generation that it started with, and no other.
func TestSupersededShardsOutliveTheirReads(t *testing.T) {
	w := newTestEnv(t, 6)
	current := w.countShards()
	got, err := w.readWithHook("c", func() {
		w.reencodeAll()
		_, err := w.repair.reaper.reapGroup(t.Context(), w.allRefs()[0].Data.Group())
		if n := w.countShards(); err != nil || n != 2*current {
			t.Errorf("%d shards exist within the grace period, want %d: %v", n, 2*current, err)
		}
		w.reencodeAll()
		w.reapAndSweep()
		w.reapAndSweep()
		if n := w.countShards(); n != current+6 {
			t.Errorf("%d shards exist during the read, want %d", n, current+6)
		}
	})
	if err != nil || !bytes.Equal(got, w.bodies["c"]) {
		t.Errorf("%d bytes were read: %v", len(got), err)
	}
	w.clock.advance(2 * w.repair.cfg.ReclaimAfter)
	for _, g := range w.repair.ledGroups() {
		if left, err := w.repair.reaper.reapGroup(t.Context(), g); left != 0 || err != nil {
			t.Errorf("group %d has %d garbage records: %v", g, left, err)
		}
	}
	w.checkShardsMatchRecords()
	w.readAll()
}

func TestSweepCancelsAttemptBeforeDeletingItsShards(t *testing.T) {
	w := newTestEnv(t, 6)
	next := w.writeGeneration(w.allRefs()[0])
	w.reapAndSweep()
	if err := w.repair.coordinator().SwapLayout(t.Context(), next); !kind.Is(err, kind.Conflict) {
		t.Errorf("swap after the sweep: got %v, want Conflict", err)
	}
	w.checkShardsMatchRecords()
	w.readAll()
}

func TestLateMoveDoesNotAffectNewGeneration(t *testing.T) {
	w := newTestEnv(t, 6)
	old := w.allRefs()[0]
	w.reencodeAll() // on the same drives, so only the generation differs
	if err := shardmove.Swap(t.Context(), w.meta, 1, old, []shardmove.Move{{Index: 0, To: id.Drive{99}}}); !kind.Is(err, kind.Conflict) {
		t.Errorf("got %v, want Conflict", err)
	}
}

// The fake clock makes all drives equally fast. On a busy machine, a read would skip a drive that
// seems slow, and would not notice its missing shard.
func TestReencodedDataIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.reencodeAll()
		w.reapAndSweep()
		for _, ref := range w.allRefs() {
			d, _ := w.routes.Drive(ref.Drives[0])
			must(t, d.Delete(t.Context(), []node.Shard{ref.Layout.Shard(ref.Data, 0)}))
		}
		w.addDrive()
		w.addDrive()
		w.readAll() // reports the damage
		synctest.Wait()
		w.repair.runIteration(t.Context())
		w.checkShardsMatchRecords()
		w.loseDrive(w.drives[0])
		w.drives = w.drives[1:]
		w.scan()
		w.repair.runIteration(t.Context())
		w.checkShardsMatchRecords()
	})
}

// A group that is revived from a stale replica can reference a generation that has been deleted.
func TestSweepKeepsOtherGenerationOfUnreadableData(t *testing.T) {
	w := newTestEnv(t, 6)
	old, want := w.allRefs()[0], w.countShards()
	w.writeGeneration(old)
	must(t, w.repair.cfg.Shards.(*fanout.Fanout).Delete(t.Context(), old.Data, old.Drives))
	w.reapAndSweep()
	if n := w.countShards(); n != want {
		t.Errorf("%d shards exist, want %d", n, want)
	}
}
