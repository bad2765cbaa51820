package restoreguard

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/documents"
	"holdfast/meta/fsm"
	"holdfast/node"
	"holdfast/proto/metapb"
)

var errCrashed = errors.New("crashed")

// fixture is a system group and the disk of one drive.
type fixture struct {
	t          *testing.T
	guard      *Guard
	opened     chan struct{}
	stop       func()
	reconnects atomic.Uint64
	committed  atomic.Uint64

	mu             sync.Mutex
	store          *fsm.MapStore
	drive          *fakeDrive
	file           []byte
	writes         uint64 // to the file and to the group
	crashAt        uint64 // number of writes after which all writes fail, or 0
	older, newer   bool
	checked        id.DataPeriod
	checkErr       error
	restoredVoters int
	recoveries     cluster.Recoveries
}

type fakeDrive struct {
	*fixture
	clean   bool
	observe func(context.Context, id.Data) error
}

func (*fakeDrive) ID() id.Drive                                            { return id.Drive{1} }
func (*fakeDrive) Status() node.Status                                     { return node.Status{} }
func (d *fakeDrive) WasCleanShutdown() bool                                { return d.clean }
func (d *fakeDrive) ObserveCommits(f func(context.Context, id.Data) error) { d.observe = f }
func (d *fakeDrive) MarkLostShards() error                                 { return d.write(func() { d.older = true }) }
func (d *fakeDrive) WriteStartFile(b []byte) error                         { return d.write(func() { d.file = b }) }

func (d *fakeDrive) ReadStartFile() (b []byte, _ error) {
	d.locked(func() { b = d.file })
	return b, nil
}

func (f *fixture) locked(op func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	op()
}

func (f *fixture) write(op func()) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.crashAt != 0 && f.writes >= f.crashAt {
		return errCrashed
	}
	f.writes++
	op()
	return nil
}

func (f *fixture) Apply(_ context.Context, group uint32, cmd *metapb.Command) (res *metapb.Result, err error) {
	if crash := f.write(func() { res, err = fsm.Apply(f.store, group, f.writes, cmd) }); crash != nil {
		return nil, crash
	}
	if res.GetKind() != 0 {
		err = kind.New(kind.Kind(res.Kind), "%s", res.Message)
	}
	return res, err
}

func (f *fixture) Query(_ context.Context, group uint32, q *metapb.Query) (a *metapb.Answer, err error) {
	f.locked(func() { a, err = fsm.Answer(f.store, group, q) })
	return a, err
}

func (f *fixture) MissedVoter(id.Drive) bool        { return false }
func (f *fixture) CommittedChanges(id.Drive) uint64 { return f.committed.Load() }

func withFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, store: fsm.NewMapStore(), opened: make(chan struct{}, 1)}
		f.start(false)
		defer func() { f.stop() }()
		test(f)
	})
}

func (f *fixture) start(clean bool) {
	f.drive, f.older, f.newer, f.checked = &fakeDrive{fixture: f, clean: clean}, false, false, id.DataPeriod{}
	f.guard = New(Config{
		Metadata: f, Opened: f.opened, IsMetadata: func(id.Drive) bool { return false }, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Reconnects: f.reconnects.Load, Replicas: f,
		OnRestoredVoter: func(context.Context, id.Drive, uint64) error { return f.write(func() { f.restoredVoters++ }) },
		Drives: func() (all []Drive) {
			f.locked(func() { all = []Drive{f.drive} })
			return all
		},
		OnNewerDrive: func(context.Context, node.Status, uint64, time.Time) error { return f.write(func() { f.newer = true }) },
	})
	ctx, cancel := context.WithCancel(f.t.Context())
	f.stop = func() { cancel(); synctest.Wait() }
	go f.guard.Run(ctx)
	synctest.Wait()
	f.guard.ObserveRecoveries(f.recoveries.Code())
	go f.guard.RunChecks(ctx, func(_ context.Context, drives []id.Drive, p id.DataPeriod) (_ map[id.Drive]int, err error) {
		f.locked(func() { f.checked, err = p, f.checkErr })
		return map[id.Drive]int{drives[0]: 0}, err
	})
	synctest.Wait()
}

func (f *fixture) unverified() []id.Drive {
	drives, _ := f.guard.Unverified()
	return drives
}

func (f *fixture) kill() {
	f.locked(func() { f.crashAt = f.writes })
	f.stop()
	f.crashAt = 0
}

func (f *fixture) commit(age time.Duration) id.Data {
	data, _ := id.NewData(1, time.Now().Add(-age), rand.Reader)
	if err := f.drive.observe(f.t.Context(), data); err != nil {
		f.t.Fatal(err)
	}
	return data
}

func (f *fixture) idle() (writes uint64) {
	time.Sleep(time.Hour + time.Second)
	synctest.Wait()
	f.locked(func() { writes = f.writes })
	return writes
}

func (f *fixture) record(name, value string) {
	if _, err := documents.ApplyChanges(f.t.Context(), f, &metapb.DocumentChange{Collection: collection, Name: name, Value: []byte(value)}); err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) want(older, newer bool) {
	f.t.Helper()
	if f.older != older || f.newer != newer {
		f.t.Errorf("the drive is older: %t, newer: %t; want %t, %t", f.older, f.newer, older, newer)
	}
}

func TestSnapshotFromSameRunIsDetected(t *testing.T) {
	for _, ofDrive := range []bool{false, true} {
		for _, ofMetadata := range []bool{false, true} {
			for _, clean := range []bool{false, true} {
				withFixture(t, func(f *fixture) {
					snapshot, _ := f.drive.ReadStartFile()
					if f.commit(0); clean {
						f.stop()
					} else {
						f.idle()
						f.kill()
					}
					if ofDrive {
						f.file = snapshot
					}
					if ofMetadata {
						f.record(f.drive.ID().String(), parseFile(snapshot).Last)
					}
					f.start(false)
					f.want(ofDrive && !ofMetadata, ofMetadata && !ofDrive)
					f.kill()
					f.start(false)
					f.want(false, false)
				})
			}
		}
	}
}

func TestReopenedDriveIsUnverifiedUntilCompared(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.locked(func() { f.drive, f.file = &fakeDrive{fixture: f}, nil })
		if len(f.unverified()) != 1 {
			t.Error("the drive is verified before the comparison")
		}
		f.opened <- struct{}{}
		synctest.Wait()
		f.want(true, false)
	})
}

func TestCrashAtAnyWriteCausesNoFinding(t *testing.T) {
	withFixture(t, func(f *fixture) {
		for i := range uint64(16) {
			for _, writes := range []uint64{i / 4, i % 4} {
				f.kill()
				f.crashAt = f.writes + writes
				f.start(false)
				f.want(false, false)
			}
		}
	})
}

func TestIdleDriveIsNotWritten(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.commit(0)
		f.commit(time.Hour)
		if before, after := f.idle(), f.idle(); after != before {
			t.Errorf("%d writes while idle", after-before)
		}
	})
}

func TestLastShardsBeforeCrashAreChecked(t *testing.T) {
	for _, age := range []time.Duration{0, recentWindow, 24 * time.Hour, -time.Hour} {
		withFixture(t, func(f *fixture) {
			earlier := f.commit(48 * time.Hour)
			f.idle()
			last := f.commit(age)
			f.kill()
			f.idle()
			f.checkErr = errCrashed
			f.start(false)
			if f.idle(); len(f.unverified()) != 1 {
				t.Error("the drive is verified although the check failed")
			}
			f.stop()
			f.checkErr = nil
			f.start(true)
			if !f.checked.Contains(last) || age == 0 && f.checked.Contains(earlier) || len(f.unverified()) != 0 {
				t.Errorf("age %s: checked %+v; unverified: %v", age, f.checked, f.unverified())
			}
		})
	}
}

func TestTokensOfEarlierReleasesAreCompared(t *testing.T) {
	for _, c := range []struct {
		recorded              string
		revived, older, newer bool
	}{{recorded: "aa"}, {recorded: "bb"}, {"cc", false, true, true}, {"cc", true, true, false}} {
		withFixture(t, func(f *fixture) {
			f.stop()
			f.file = []byte(`{"format":1,"last":"aa","next":["bb","dd"]}`)
			if f.record(f.drive.ID().String(), c.recorded); c.revived {
				f.record(resetDocument, "by revive")
			}
			f.start(true)
			f.want(c.older, c.newer)
		})
	}
}

func FuzzTokenFile(f *testing.F) {
	f.Add([]byte(`{"format":1,"last":"5 1 true e3 A","next":["bb"]}`), "7 0 false e3 B")
	f.Fuzz(func(t *testing.T, text []byte, recorded string) {
		file, next := parseFile(text), parseToken(recorded).encode()
		if parseToken(next) != parseToken(recorded) {
			t.Errorf("%q is encoded as %q", recorded, next)
		}
		file.compare(recorded)
		for _, valid := range []string{recorded, next} {
			if older, newer := file.withNext(recorded, next).compare(valid); older || newer {
				t.Errorf("the updated file does not match %q", valid)
			}
		}
	})
}

func TestUnwritableDriveDoesNotBlockStartup(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.stop()
		f.file, f.crashAt = nil, f.writes
		f.start(true)
		ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
		defer cancel()
		if err := f.guard.WaitCompared(ctx); err != nil {
			f.t.Error(err)
		}
	})
}

func TestDriveStaysUnverifiedDuringSlowRepair(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.guard.watcherOf(f.drive).check.Store(&pendingCheck{fromMs: 1})
		for range 5 {
			f.guard.checkShards(f.t.Context(), func(_ context.Context, d []id.Drive, _ id.DataPeriod) (map[id.Drive]int, error) {
				return map[id.Drive]int{d[0]: 500}, nil
			})
			time.Sleep(maxBackoff)
		}
		if len(f.unverified()) != 1 {
			f.t.Error("a drive that lacks 500 shards counts as verified")
		}
	})
}

func TestOldShardIsNotAcknowledgedWithoutToken(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.locked(func() { f.crashAt = f.writes })
		f.commit(0)
		old, _ := id.NewData(1, time.Now().Add(-time.Hour), rand.Reader)
		if err := f.drive.observe(f.t.Context(), old); !kind.Is(err, kind.Unavailable) {
			f.t.Errorf("got %v, want kind.Unavailable", err)
		}
		f.locked(func() { f.crashAt = 0 })
		f.commit(time.Hour)
	})
}

// The process is reverted to a moment before it received a shard, so it has no record of the shard.
func TestRevertedProcessChecksRecentShards(t *testing.T) {
	withFixture(t, func(f *fixture) {
		before := f.idle()
		forgotten, _ := id.NewData(1, time.Now(), rand.Reader)
		f.reconnects.Add(1)
		if after := f.idle(); !f.checked.Contains(forgotten) || after != before {
			f.t.Errorf("checked %+v with %d writes", f.checked, after-before)
		}
	})
}

func TestAllShardsAreCheckedOnceAfterRecovery(t *testing.T) {
	for _, observed := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			old := f.commit(48 * time.Hour)
			f.idle()
			f.locked(func() { f.recoveries, f.checkErr = cluster.Recoveries{{ID: "a"}}, errCrashed })
			if observed {
				f.guard.ObserveRecoveries(f.recoveries.Code())
				if f.commit(0); f.idle() == 0 || len(f.unverified()) != 1 {
					t.Error("the drive is verified although the check failed")
				}
			}
			for _, want := range []bool{true, false} {
				f.stop()
				f.checkErr = nil
				if f.start(true); f.checked.Contains(old) != want || len(f.unverified()) != 0 {
					t.Errorf("observed: %t; checked %+v, want old data: %t; unverified: %v", observed, f.checked, want, f.unverified())
				}
			}
		})
	}
}

// The drive receives only metadata, and its node restarts before the system group has a quorum.
func TestRestoredVoterIsReportedAfterRestart(t *testing.T) {
	for _, restored := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			snapshot, _ := f.drive.ReadStartFile()
			f.committed.Add(1)
			f.idle()
			if f.kill(); restored {
				f.file = snapshot
			}
			if err := PreserveMissedVoter(f.drive); err != nil {
				t.Fatal(err)
			}
			f.start(false)
			if f.idle(); (f.restoredVoters == 1) != restored {
				t.Errorf("restored: %t; %d reports", restored, f.restoredVoters)
			}
		})
	}
}
