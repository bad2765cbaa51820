package repair

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/metapb"
)

// startRepairJob runs the repair job. The returned function advances the clock, and checks the
// state of the job.
func (e *testEnv) startRepairJob() (after func(d time.Duration, want jobs.State, wantError string)) {
	e.repair.cfg.Now = time.Now
	runner := e.repair.newRunner()
	go runner.Run(e.t.Context(), e.repair.job())
	return func(d time.Duration, want jobs.State, wantError string) {
		e.t.Helper()
		time.Sleep(d)
		synctest.Wait()
		s := runner.Statuses()[0]
		if s.State != want || !strings.Contains(s.LastError, wantError) || wantError == "" && s.LastError != "" {
			e.t.Fatalf("after %s: %+v, want %s with error %q; stats: %+v", d, s, want, wantError, e.repair.Stats())
		}
	}
}

// dropShards deletes all shards of the drives, and reports the damage.
func (e *testEnv) dropShards(drives ...*nodetest.Drive) {
	for _, d := range drives {
		for _, s := range e.shards(d) {
			d.Drop(s)
			e.repair.ReportDamage(s, d.Status().ID, nil)
		}
	}
}

// failingRebuilds fails every rebuild until it is fixed.
type failingRebuilds struct {
	Shards
	fixed atomic.Bool
}

func (s *failingRebuilds) Rebuild(ctx context.Context, ref fanout.Ref, missing []int, dst []id.Drive) error {
	if !s.fixed.Load() {
		return errors.New("write error")
	}
	return s.Shards.Rebuild(ctx, ref, missing, dst)
}

func TestRepairJobFailsWhileRebuildsFail(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, 6)
			shards := &failingRebuilds{Shards: w.repair.cfg.Shards}
			w.repair.cfg.Shards = shards
			w.dropShards(w.drives[0])
			after := w.startRepairJob()
			after(4*time.Minute, jobs.Idle, "write error")
			for range 5 { // also between the attempts
				after(2*time.Minute, jobs.Failing, "write error")
			}
			if shards.fixed.Store(!deleted); deleted {
				for key := range w.bodies {
					w.put(key, []byte("replaces the shards"))
				}
			}
			after(2*maxBackoff, jobs.Idle, "")
		})
	}
}

func TestRepairJobFailsOnRejectedCommands(t *testing.T) {
	for wantError, prepare := range map[string]func(*testEnv){
		"queue damaged data": func(w *testEnv) { w.dropShards(w.drives[0]) },
		"process the queue": func(w *testEnv) {
			data := w.refs()[0].Data
			must(w.t, w.repair.coordinator().QueueRepair(w.t.Context(), data.Group(), [][]byte{data[:]}))
		},
		"mark offline drive": func(w *testEnv) { w.layout.updateDrive(w.drives[0].Status().ID, setOffline) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newTestEnv(t, 7)
			w.repair.cfg.RepairAfter = time.Second
			prepare(w)
			w.meta.FailCommands(func(*metapb.Command) error { return kind.New(kind.Full, "no space") })
			after := w.startRepairJob()
			after(6*time.Minute, jobs.Failing, wantError)
			w.meta.FailCommands(nil)
			if time.Sleep(4 * pollInterval); !w.repair.Idle() {
				t.Errorf("%s: the repair did not resume without a backoff: %+v", wantError, w.repair.Stats())
			}
			after(roundErrorRetention, jobs.Idle, "")
		})
	}
}

// hungQueues blocks every query for a repair queue until release is closed.
type hungQueues struct {
	Metadata
	release chan struct{}
}

func (m hungQueues) Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error) {
	if q.GetScanRepair() != nil {
		<-m.release
	}
	return m.Metadata.Query(ctx, group, q)
}

// The monitor keeps running meanwhile.
func TestRepairJobStallsWhileWorkerHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, release := newTestEnv(t, 7), make(chan struct{})
		w.repair.cfg.Metadata = hungQueues{w.meta, release}
		offline := w.drives[0].Status().ID
		w.layout.updateDrive(offline, setOffline)
		after := w.startRepairJob()
		if after(59*time.Minute, jobs.Idle, ""); w.driveState(offline) != metapb.Drive_GONE {
			t.Error("the offline drive was not marked as lost")
		}
		after(time.Minute, jobs.Stalled, "")
		close(release)
		after(time.Second, jobs.Idle, "")
	})
}

// These conditions have separate problem codes.
func TestRepairJobIsHealthyWhileDataCannotBeRepaired(t *testing.T) {
	slowtest.Integration(t)
	for name, prepare := range map[string]func(*testEnv){
		"lost data": func(w *testEnv) { w.dropShards(w.drives[:3]...) },
		"no spare drive": func(w *testEnv) {
			w.dropShards(w.drives[0])
			w.loseDrive(w.drives[0])
		},
		"unavailable data": func(w *testEnv) {
			w.dropShards(w.drives[:2]...)
			w.drives[2].SetOffline(true)
			w.layout.updateDrive(w.drives[2].Status().ID, setOffline)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestEnv(t, 6)
				prepare(w)
				if w.startRepairJob()(70*time.Minute, jobs.Idle, ""); w.repair.Stats().Queued != shardedObjects {
					t.Errorf("the data is not waiting: %+v", w.repair.Stats())
				}
			})
		})
	}
}

// Neither the rate limit nor a paused rebalance changes the state.
func TestLongRepairIsRunning(t *testing.T) {
	slowtest.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		w := newDriveReplacement(t)
		w.layout.view.Settings = &metapb.Settings{RepairBytesPerSecond: 100, RebalancePaused: true}
		after := w.startRepairJob()
		for range 7 {
			after(10*time.Minute+time.Millisecond, jobs.Running, "")
		}
		if st := w.repair.Stats(); st.Rebuilt == 0 || st.Queued == 0 {
			t.Errorf("the repair is not in progress: %+v", st)
		}
	})
}
