package repair

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/internal/kind"
)

// newRunner returns a job runner for the node of r.
func (r *Repairer) newRunner() *jobs.Runner {
	return jobs.New(struct {
		Metadata
		jobsLeader
	}{r.cfg.Metadata, r.cfg.Groups}, r.cfg.Logger)
}

type jobsLeader interface{ IsLeader(group uint32) bool }

func (r *Repairer) scrubLoop(ctx context.Context) { r.newRunner().Run(ctx, r.scrubber.job()) }

func (r *Repairer) sweepLoop(ctx context.Context) { r.newRunner().Run(ctx, sweeper{r.shared}.job()) }

// sweep runs one round of the sweep. Many tests make a part of the round fail.
func (r *Repairer) sweep(ctx context.Context, suspects map[suspectedOrphan]struct{}) map[suspectedOrphan]struct{} {
	suspects, _ = sweeper{r.shared}.sweep(ctx, suspects)
	return suspects
}

func TestJobsFailWhileMetadataIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.repair.cfg.Now = time.Now
		runner := w.repair.newRunner()
		w.meta.FailQueries(kind.New(kind.Unavailable, "no leader"))
		go runner.Run(t.Context(), w.repair.job(), w.repair.scrubber.job(), sweeper{w.repair.shared}.job(), w.repair.reaper.job())
		for _, want := range []jobs.State{jobs.Failing, jobs.Idle} {
			time.Sleep(time.Hour)
			synctest.Wait()
			for _, s := range runner.Statuses() {
				if s.State != want {
					t.Errorf("%+v, want %s", s, want)
				}
			}
			w.meta.FailQueries(nil)
		}
	})
}

// The count of garbage covers only the groups that this node leads.
func TestReaperCountsGarbageOfLedGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, 6)
		w.put("a", []byte("replaces the shards"))
		go w.repair.newRunner().Run(t.Context(), w.repair.reaper.job())
		if time.Sleep(time.Minute); w.repair.Stats().Garbage != 1 {
			t.Errorf("on the leader: %+v", w.repair.Stats())
		}
		groups := w.repair.cfg.Groups.(*fakeGroups)
		groups.mu.Lock()
		clear(groups.led)
		groups.mu.Unlock()
		w.clock.advance(time.Hour)
		if time.Sleep(time.Minute); w.repair.Stats().Garbage != 0 || w.repair.Stats().Reclaimed != 0 {
			t.Errorf("after losing the leadership: %+v", w.repair.Stats())
		}
	})
}
