package repair

import (
	"bytes"
	"context"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/shardmove"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// restart replaces the Repairer to simulate a restart or a leader change.
func (e *testEnv) restart() {
	var err error
	e.repair, err = New(e.repair.cfg)
	must(e.t, err)
}

// deepScrubAndRepair runs deep scrubs and repairs, and fails the test unless all objects end up
// intact.
func (e *testEnv) deepScrubAndRepair() {
	e.t.Helper()
	for range 3 {
		e.repair.scrub(e.t.Context(), true)
		e.clock.advance(maxBackoff)
		e.repair.runIteration(e.t.Context())
	}
	if st := e.repair.Stats(); st.Objects.Damaged > 0 || st.Undecided > 0 || st.Incomplete {
		e.t.Fatalf("stats = %+v, want full recovery because every stripe had enough intact blocks", st)
	}
	e.checkShardsMatchRecords()
	e.readAll()
}

// Data with one corrupt and one missing shard has long been postponed when a drive briefly goes
// offline. The rebuild must still wait for that drive.
func TestEarlierPostponementDoesNotShortenVerificationWait(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	w.corruptSilently(1)
	for _, s := range w.shards(w.drives[0]) {
		w.drives[0].Drop(s)
	}
	w.repair.scrub(t.Context(), false)
	for range 5 {
		w.repair.runIteration(t.Context())
		w.advanceMonitor(w.repair, maxBackoff)
	}
	away := w.drives[5]
	away.SetOffline(true)
	w.layout.updateDrive(away.Status().ID, setOffline)
	w.advanceMonitor(w.repair, pollInterval)
	w.repair.runIteration(t.Context())
	if n := w.repair.Stats().Rebuilt; n != 0 {
		t.Errorf("%d shards were rebuilt from a corrupt source", n)
	}
	away.SetOffline(false)
	w.layout.updateDrive(away.Status().ID, setOnline)
	w.restart()
	w.repair.runIteration(t.Context())
	w.deepScrubAndRepair()
}

// Shard 0 has a flipped bit in its first stripe, shard 5 is missing, and the third stripe has a
// silently corrupted block.
func TestIntactBlocksOfCorruptShardAreCompared(t *testing.T) {
	for _, wrong := range []int{1, 0} {
		w := newTestEnv(t, 6)
		w.enableDeepScrub()
		body := bytes.Repeat([]byte("abcdefg"), 900_000)
		w.put("large", body)
		for _, ref := range w.refs() {
			if ref.Layout.Length == int64(len(body)) {
				w.corruptShards(ref, wrong)
			}
		}
		w.repair.scrub(t.Context(), false)
		w.repair.runIteration(t.Context())
		w.deepScrubAndRepair()
	}
}

func (e *testEnv) corruptShards(ref fanout.Ref, wrong int) {
	for _, d := range e.drives {
		for i, name := range ref.Drives {
			if name != d.Status().ID {
				continue
			}
			shard := ref.Layout.Spec(ref.Data, i).Shard
			if i == wrong {
				d.ForgeBlock(shard, 2)
			}
			if i == 0 {
				d.FlipBit(shard, 0, 9)
			}
			if i == 5 {
				d.Drop(shard)
			}
		}
	}
}

// A scrub that finds lost data counts as complete, because repeating it would not read any more.
func TestScrubCompletesDespiteLostData(t *testing.T) {
	for _, deep := range []bool{false, true} {
		w := newTestEnv(t, 6)
		w.enableDeepScrub()
		refs := w.refs()
		// abandon three shards
		must(t, shardmove.Swap(t.Context(), w.meta, 1, refs[0], []shardmove.Move{{Index: 0}, {Index: 1}, {Index: 2}}))
		for _, d := range w.drives[:3] {
			for _, s := range w.shards(d) {
				if s.Data == refs[1].Data {
					d.Drop(s)
				}
			}
		}
		whole := w.repair.scrub(t.Context(), deep)
		w.repair.runIteration(t.Context())
		if st := w.repair.Stats(); !whole || st.Lost != 2 || deep && st.Objects.Damaged != 2 {
			t.Errorf("deep %v: complete: %v, %+v", deep, whole, st)
		}
	}
}

// Neither a regular scrub nor a restart may reset the count of corrupt objects.
func TestOnlyDeepScrubClearsCorruptObjectCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.enableDeepScrub()
		w.repair.cfg.ScrubInterval = -1
		counted := func(after string, do func(), want int64) {
			ctx, stop := context.WithCancel(t.Context())
			var loop sync.WaitGroup
			loop.Go(func() { w.repair.scrubLoop(ctx) })
			synctest.Wait()
			do()
			time.Sleep(time.Minute)
			stop()
			if loop.Wait(); w.repair.Stats().Objects.Damaged != want {
				t.Errorf("after %s: %+v, want %d damaged", after, w.repair.Stats().Objects, want)
			}
		}
		w.corruptSilently(0, 2, 3)
		counted("a deep scrub", func() { w.repair.Scrub(true) }, shardedObjects)
		counted("an ordinary scrub", func() { w.repair.Scrub(false) }, shardedObjects)
		w.restart()
		counted("a restart", func() {}, shardedObjects)
		w.restart()
		w.meta.FailQueries(kind.New(kind.Unavailable, "the system group has no leader"))
		counted("a scrub requested before the findings were loaded", func() {
			w.repair.Scrub(false)
			time.Sleep(scrubRetryDelay + time.Second)
			w.meta.FailQueries(nil)
		}, shardedObjects)
		for key, body := range w.bodies {
			w.put(key, body)
		}
		counted("restoring the objects", func() { w.repair.Scrub(true) }, 0)
	})
}

// Findings must be reported while the next scrub runs, because it can take days to reach the
// affected data.
func TestFindingsPersistDuringNextScrub(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	w.corruptSilently(0, 2, 3)
	w.repair.scrub(t.Context(), true)
	var atStart Stats
	var once sync.Once
	w.repair.cfg.ScrubDrive = func(context.Context, id.Drive) error {
		once.Do(func() { atStart = w.repair.Stats() })
		return nil
	}
	w.repair.scrub(t.Context(), true)
	for _, st := range []Stats{atStart, w.repair.Stats()} {
		if st.Undecided != shardedObjects || st.Objects.Damaged != shardedObjects {
			t.Errorf("%+v, want %d undecided and damaged", st, shardedObjects)
		}
	}
}

// Two shards are corrupt, and one of the four intact shards is unreadable.
func TestObjectNotReportedCorruptWhileDriveOffline(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	w.corruptSilently(1, 4)
	w.drives[5].SetOffline(true)
	if whole := w.repair.scrub(t.Context(), true); whole || w.repair.Stats().Objects.Damaged > 0 {
		t.Errorf("complete: %v, %+v", whole, w.repair.Stats().Objects)
	}
	w.drives[5].SetOffline(false)
	w.deepScrubAndRepair()
}

// A repair with unidentified corrupt shards is counted as disputed, and resumes as soon as they are
// identified.
func TestDisputedRepairIsCountedAndResumes(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	w.corruptSilently(1)
	lost := w.shards(w.drives[0])
	for _, s := range lost {
		w.drives[0].Drop(s)
	}
	for _, s := range lost {
		w.repair.ReportDamage(s, id.Drive{}, nil)
	}
	if w.repair.runIteration(t.Context()); w.repair.Stats().Disputed != shardedObjects || w.repair.Stats().Failed != shardedObjects {
		t.Errorf("%+v, want %d disputed and failed", w.repair.Stats(), shardedObjects)
	}
	for g := range w.meta.Groups() {
		_, err := w.engine.VerifyObjects(t.Context(), g+1, io.Discard, func(float64) {})
		must(t, err)
	}
	if w.repair.runIteration(t.Context()); w.repair.Stats().Disputed != 0 || len(w.shards(w.drives[0])) != len(lost) {
		t.Errorf("after the objects were examined: %+v", w.repair.Stats())
	}
}

// leaderlessMetadata rejects QueueRepair commands while enabled.
type leaderlessMetadata struct {
	Metadata
	enabled *bool
}

func (m leaderlessMetadata) Apply(ctx context.Context, group uint32, c *metapb.Command) (*metapb.Result, error) {
	if *m.enabled && c.GetQueueRepair() != nil {
		return nil, kind.New(kind.Unavailable, "no leader")
	}
	return m.Metadata.Apply(ctx, group, c)
}

// The test covers reports from both the scrub and a reader.
func TestDamageReportIsKeptUntilQueued(t *testing.T) {
	for _, byScrub := range []bool{true, false} {
		w, refuses := newTestEnv(t, 6), true
		w.repair.cfg.Metadata = leaderlessMetadata{w.repair.cfg.Metadata, &refuses}
		s := w.shards(w.drives[0])[0]
		w.drives[0].Drop(s)
		if byScrub {
			w.repair.scrub(t.Context(), false)
		} else {
			w.repair.ReportDamage(s, id.Drive{}, nil)
		}
		w.clock.advance(time.Minute)
		if w.repair.runIteration(t.Context()); w.repair.Idle() {
			t.Errorf("byScrub = %v: repairer is idle despite a pending report", byScrub)
		}
		refuses = false
		w.repair.runIteration(t.Context())
		w.checkShardsMatchRecords()
	}
}

func TestOrdinaryScrubKeepsCountsOfDeepScrub(t *testing.T) {
	w := newTestEnv(t, 6)
	w.enableDeepScrub()
	w.repair.scrub(t.Context(), true)
	want := w.repair.Stats().Objects
	w.repair.scrub(t.Context(), false)
	if got := w.repair.Stats().Objects; got != want || want.Read == 0 {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
