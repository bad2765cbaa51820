package repair

import (
	"bytes"
	"context"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/upkeep"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// restart replaces the Repairer to simulate a restart or a leader change.
func (w *world) restart() {
	var err error
	w.repair, err = New(w.repair.cfg)
	must(w.t, err)
}

// deepScrubAndRepair runs deep scrubs and repairs, and fails the test unless all objects end up
// intact.
func (w *world) healDeeply() {
	w.t.Helper()
	for range 3 {
		w.repair.scrub(w.t.Context(), true)
		w.clock.pass(maxDelay)
		w.repair.look(w.t.Context())
	}
	if st := w.repair.Stats(); st.Objects.Damaged > 0 || st.Undecided > 0 || st.Incomplete {
		w.t.Fatalf("stats = %+v, want full recovery because every stripe had enough intact blocks", st)
	}
	w.census()
	w.readAll()
}

// Data with one corrupt and one missing shard has long been postponed when a drive briefly goes
// offline. The rebuild must still wait for that drive.
func TestAWaitForADecisionIsNoWaitForADrive(t *testing.T) {
	w := newWorld(t, 6)
	w.readObjects()
	w.forge(1)
	for _, s := range w.shards(w.drives[0]) {
		w.drives[0].Drop(s)
	}
	w.repair.scrub(t.Context(), false)
	for range 5 {
		w.repair.look(t.Context())
		w.pass(w.repair, maxDelay)
	}
	away := w.drives[5]
	away.SetOut(true)
	w.layout.set(away.Status().ID, dead)
	w.pass(w.repair, interval)
	w.repair.look(t.Context())
	if n := w.repair.Stats().Rebuilt; n != 0 {
		t.Errorf("%d shards were rebuilt from a corrupt source", n)
	}
	away.SetOut(false)
	w.layout.set(away.Status().ID, alive)
	w.restart()
	w.repair.look(t.Context())
	w.healDeeply()
}

// Shard 0 has a flipped bit in its first stripe, shard 5 is missing, and the third stripe has a
// silently corrupted block.
func TestWhatIsLeftOfARottenShardIsCompared(t *testing.T) {
	for _, wrong := range []int{1, 0} {
		w := newWorld(t, 6)
		w.readObjects()
		body := bytes.Repeat([]byte("abcdefg"), 900_000)
		w.put("large", body)
		for _, ref := range w.refs() {
			if ref.Layout.Length == int64(len(body)) {
				w.rot(ref, wrong)
			}
		}
		w.repair.scrub(t.Context(), false)
		w.repair.look(t.Context())
		w.healDeeply()
	}
}

func (w *world) rot(ref fanout.Ref, wrong int) {
	for _, d := range w.drives {
		for i, name := range ref.Drives {
			if name != d.Status().ID {
				continue
			}
			shard := ref.Layout.Spec(ref.Data, i).Shard
			if i == wrong {
				d.Forge(shard, 2)
			}
			if i == 0 {
				d.Flip(shard, 0, 9)
			}
			if i == 5 {
				d.Drop(shard)
			}
		}
	}
}

// A scrub that finds lost data counts as complete, because repeating it would not read any more.
func TestAScrubEndsAlthoughDataIsLost(t *testing.T) {
	for _, deep := range []bool{false, true} {
		w := newWorld(t, 6)
		w.readObjects()
		refs := w.refs()
		// abandon three shards
		must(t, upkeep.Swap(t.Context(), w.meta, 1, refs[0], []upkeep.Move{{Index: 0}, {Index: 1}, {Index: 2}}))
		for _, d := range w.drives[:3] {
			for _, s := range w.shards(d) {
				if s.Data == refs[1].Data {
					d.Drop(s)
				}
			}
		}
		whole := w.repair.scrub(t.Context(), deep)
		w.repair.look(t.Context())
		if st := w.repair.Stats(); !whole || st.Lost != 2 || deep && st.Objects.Damaged != 2 {
			t.Errorf("deep %v: complete: %v, %+v", deep, whole, st)
		}
	}
}

// Neither a regular scrub nor a restart may reset the count of corrupt objects.
func TestDamagedObjectsAreCountedUntilADeepScrubFindsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 6)
		w.readObjects()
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
		w.forge(0, 2, 3)
		counted("a deep scrub", func() { w.repair.Scrub(true) }, sharded)
		counted("an ordinary scrub", func() { w.repair.Scrub(false) }, sharded)
		w.restart()
		counted("a restart", func() {}, sharded)
		w.restart()
		w.meta.Silence(kind.New(kind.Unavailable, "the system group has no leader"))
		counted("a scrub requested before the findings were loaded", func() {
			w.repair.Scrub(false)
			time.Sleep(repeatAfter + time.Second)
			w.meta.Silence(nil)
		}, sharded)
		for key, body := range w.bodies {
			w.put(key, body)
		}
		counted("restoring the objects", func() { w.repair.Scrub(true) }, 0)
	})
}

// Findings must be reported while the next scrub runs, because it can take days to reach the
// affected data.
func TestFindingsStandWhileTheNextScrubRuns(t *testing.T) {
	w := newWorld(t, 6)
	w.readObjects()
	w.forge(0, 2, 3)
	w.repair.scrub(t.Context(), true)
	var atStart Stats
	w.repair.cfg.ScrubDrive = func(context.Context, id.Drive) error {
		atStart = w.repair.Stats()
		return nil
	}
	w.repair.scrub(t.Context(), true)
	for _, st := range []Stats{atStart, w.repair.Stats()} {
		if st.Undecided != sharded || st.Objects.Damaged != sharded {
			t.Errorf("%+v, want %d undecided and damaged", st, sharded)
		}
	}
}

// Two shards are corrupt, and one of the four intact shards is unreadable.
func TestNoObjectIsCalledDamagedWhileRightShardsAreAway(t *testing.T) {
	w := newWorld(t, 6)
	w.readObjects()
	w.forge(1, 4)
	w.drives[5].SetOut(true)
	if whole := w.repair.scrub(t.Context(), true); whole || w.repair.Stats().Objects.Damaged > 0 {
		t.Errorf("complete: %v, %+v", whole, w.repair.Stats().Objects)
	}
	w.drives[5].SetOut(false)
	w.healDeeply()
}

// A repair with unidentified corrupt shards is counted as disputed, and resumes as soon as they are
// identified.
func TestARepairThatWaitsForADecisionSaysSo(t *testing.T) {
	w := newWorld(t, 6)
	w.readObjects()
	w.forge(1)
	lost := w.shards(w.drives[0])
	for _, s := range lost {
		w.drives[0].Drop(s)
	}
	for _, s := range lost {
		w.repair.Damage(s, id.Drive{}, nil)
	}
	if w.repair.look(t.Context()); w.repair.Stats().Disputed != sharded || w.repair.Stats().Failed != sharded {
		t.Errorf("%+v, want %d disputed and failed", w.repair.Stats(), sharded)
	}
	for g := range w.meta.Groups() {
		_, err := w.engine.Examine(t.Context(), g+1, io.Discard, func(float64) {})
		must(t, err)
	}
	if w.repair.look(t.Context()); w.repair.Stats().Disputed != 0 || len(w.shards(w.drives[0])) != len(lost) {
		t.Errorf("after the objects were examined: %+v", w.repair.Stats())
	}
}

// leaderlessMetadata rejects QueueRepair commands while enabled.
type leaderless struct {
	Metadata
	is *bool
}

func (m leaderless) Apply(ctx context.Context, group uint32, c *metapb.Command) (*metapb.Result, error) {
	if *m.is && c.GetQueueRepair() != nil {
		return nil, kind.New(kind.Unavailable, "no leader")
	}
	return m.Metadata.Apply(ctx, group, c)
}

// The test covers reports from both the scrub and a reader.
func TestDamageIsRememberedUntilItIsQueued(t *testing.T) {
	for _, byScrub := range []bool{true, false} {
		w, refuses := newWorld(t, 6), true
		w.repair.cfg.Metadata = leaderless{w.repair.cfg.Metadata, &refuses}
		s := w.shards(w.drives[0])[0]
		w.drives[0].Drop(s)
		if byScrub {
			w.repair.scrub(t.Context(), false)
		} else {
			w.repair.Damage(s, id.Drive{}, nil)
		}
		w.clock.pass(time.Minute)
		if w.repair.look(t.Context()); w.repair.Idle() {
			t.Errorf("byScrub = %v: repairer is idle despite a pending report", byScrub)
		}
		refuses = false
		w.repair.look(t.Context())
		w.census()
	}
}
