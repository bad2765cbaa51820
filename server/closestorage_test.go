package server

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/vfs"
	"holdfast/meta/replica"
	nodeclient "holdfast/node/client"
	"holdfast/node/drive"
)

// The other drives must still be closed cleanly.
func TestHungDriveDoesNotBlockShutdown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		faulty := vfs.NewFaulty(vfs.OS{}, nil)
		s := &storage{cfg: &config{Config: Config{Logger: slog.New(slog.DiscardHandler)}}}
		configs := []drive.Config{{FS: faulty}, {}}
		for i := range configs {
			c := &configs[i]
			c.Path, c.Cluster, c.Create, c.ReserveBytes = t.TempDir(), id.Cluster{1}, true, 1<<20
			d, err := drive.Open(t.Context(), *c)
			if err != nil {
				t.Fatal(err)
			}
			s.drives = append(s.drives, d)
		}
		hung, well := s.drives[0], configs[1]
		hold := make(chan struct{})
		faulty.SetFaults(func(vfs.Call) vfs.Fault { return vfs.Fault{Hang: hold} })
		closed := make(chan error, 1)
		const limit = 2 * time.Second
		go func() { closed <- s.closeDrives(limit) }()
		select {
		case err := <-closed:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(5 * limit):
			t.Error("shutdown is blocked by the hung drive")
		}
		faulty.SetFaults(nil)
		close(hold)
		_ = hung.Close() // before its directory is removed
		again, err := drive.Open(context.Background(), well)
		if err != nil {
			t.Fatal(err)
		}
		if !again.WasCleanShutdown() {
			t.Error("the healthy drive was not closed cleanly")
		}
		if err := again.Close(); err != nil {
			t.Error(err)
		}
	})
}

// If the replicas on one drive hang, all other drives must still stop their replicas and close
// cleanly.
func TestHungReplicasDoNotAffectOtherDrives(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	faulty := vfs.NewFaulty(vfs.OS{}, nil)
	s := &storage{cfg: &config{Config: Config{Logger: slog.New(slog.DiscardHandler)}}, cluster: id.Cluster{1}}
	configs := []drive.Config{{FS: faulty}, {}, {}}
	beginning := &replica.Bootstrap{Replicas: len(configs)}
	for i := range configs {
		c := &configs[i]
		c.Path, c.Cluster, c.Create, c.ReserveBytes = t.TempDir(), s.cluster, true, 1<<20
		d, err := drive.Open(t.Context(), *c)
		if err != nil {
			t.Fatal(err)
		}
		s.drives = append(s.drives, d)
		beginning.Drives = append(beginning.Drives, d.ID())
	}
	groups := s.replicaConfig()
	groups.Bootstrap = beginning
	var err error
	if s.host, err = replica.Open(t.Context(), groups); err != nil {
		t.Fatal(err)
	}
	if err := s.host.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	host, hung, hold := s.host, s.drives[0], make(chan struct{})
	faulty.SetFaults(func(vfs.Call) vfs.Fault { return vfs.Fault{Hang: hold} })
	if err := s.close(); err != nil {
		t.Error(err)
	}
	for _, c := range configs[1:] {
		again, err := drive.Open(context.Background(), c)
		if err != nil {
			t.Error(err)
			continue
		}
		if !again.WasCleanShutdown() {
			t.Errorf("%s was not closed cleanly", c.Path)
		}
		if err := again.Close(); err != nil {
			t.Error(err)
		}
	}
	faulty.SetFaults(nil)
	close(hold)
	_ = host.Close()
	_ = hung.Close() // before its directory is removed
}

// Shutdown abandons a repair that is blocked on a hung disk. If the disk recovers, the repair
// resumes and its calls must be rejected.
func TestDriveOperationsFailAfterClose(t *testing.T) {
	t.Parallel()
	s := &storage{cfg: &config{Config: Config{Logger: slog.New(slog.DiscardHandler)}}, cluster: id.Cluster{1}, routes: nodeclient.NewDrives()}
	s.cfg.Drive.ReserveBytes = 1 << 20
	config := s.driveConfig(t.TempDir())
	config.Create = true
	d, err := drive.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	s.drives = append(s.drives, d)
	groups := s.replicaConfig()
	groups.Bootstrap = &replica.Bootstrap{Replicas: 1, Drives: []id.Drive{d.ID()}}
	if s.host, err = replica.Open(t.Context(), groups); err != nil {
		t.Fatal(err)
	}
	if err := s.close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Release(d.ID()); !errors.Is(err, replica.ErrClosed) {
		t.Errorf("Release: %v", err)
	}
	if _, err := s.Reopen(t.Context(), d, nil); !errors.Is(err, replica.ErrClosed) {
		t.Errorf("Reopen: %v", err)
	}
	if _, err := s.attachDrive(t.Context(), config.Path); !errors.Is(err, replica.ErrClosed) {
		t.Errorf("add: %v", err)
	}
}

// An aborted request may have made a change that must still be written to the audit log.
func TestShutdownWaitsBrieflyForAbortedRequests(t *testing.T) {
	for _, takes := range []time.Duration{time.Second, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s := &server{cfg: config{Config: Config{Logger: slog.New(slog.DiscardHandler)}}, frontend: &frontend{operations: &opsHandler{}}}
			s.http = newHTTPServer(s.frontend, s.cfg.Logger)
			s.frontend.start(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(takes) }), nil, nil)
			began := time.Now()
			go s.frontend.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodDelete, "/bucket/key", nil))
			synctest.Wait()
			if err := s.drainClients(); err != nil || time.Since(began) != min(takes, abortedRequestTimeout) {
				t.Errorf("a request takes %s: %v after %s", takes, err, time.Since(began))
			}
			time.Sleep(takes)
		})
	}
}

type hangingCloser chan struct{}

func (h hangingCloser) Close() error {
	<-h
	return nil
}

// An operation on a hung drive must not keep the other drives from being closed cleanly.
func TestCloseShardsTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := make(hangingCloser)
		began := time.Now()
		if err := closeShards(hangs, slog.New(slog.DiscardHandler)); err != nil || time.Since(began) != replicaStopTimeout {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		close(hangs)
		if err := closeShards(hangs, slog.New(slog.DiscardHandler)); err != nil || time.Since(began) != replicaStopTimeout {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// A repair that is blocked on a hung disk must not keep the later shutdown stages from running.
func TestShutdownTimesOutOnBackgroundWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs, stopped := make(chan struct{}), false
		began := time.Now()
		s := &server{cfg: config{Config: Config{Logger: slog.New(slog.DiscardHandler)}}}
		s.onShutdown(stageMaintenance, startBackground(func(context.Context) { <-hangs }))
		s.onShutdown(stageAccess, func() { stopped = true })
		if err := s.shutdown.stop(); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); !stopped || took != backgroundStopTimeout {
			t.Errorf("shutdown took %s; next stage ran: %v", took, stopped)
		}
		close(hangs)
	})
}
