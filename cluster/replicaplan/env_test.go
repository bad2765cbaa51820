package replicaplan

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// fakeLayout provides a View that tests can modify.
type fakeLayout struct {
	mu   sync.Mutex
	view *cluster.View
}

func (l *fakeLayout) View() *cluster.View {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.view
}

// update publishes a modified copy of the View.
func (l *fakeLayout) update(edit func(v *cluster.View)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := *l.view
	v.Drives, v.Nodes = slices.Clone(v.Drives), slices.Clone(v.Nodes)
	v.Version++
	edit(&v)
	l.view = &v
}

func (l *fakeLayout) updateDrive(d id.Drive, edit func(d *cluster.DriveView)) {
	l.update(func(v *cluster.View) {
		for i := range v.Drives {
			if v.Drives[i].ID == d {
				edit(&v.Drives[i])
			}
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start runs a Manager until stop is called.
func (e *testEnv) start(cfg Config) (b *Manager, stop func()) {
	e.t.Helper()
	b, err := New(cfg)
	must(e.t, err)
	ctx, cancel := context.WithCancel(e.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		e.runner.Run(ctx, b.Job())
	}()
	return b, func() {
		cancel()
		<-done
	}
}

// waitFor polls cond until it returns true, for at most an hour of fake time.
func (e *testEnv) waitFor(what string, cond func() bool) {
	e.t.Helper()
	for range 3600 {
		if cond() {
			return
		}
		time.Sleep(time.Second)
	}
	e.t.Fatalf("timed out after an hour waiting for: %s", what)
}

func setOffline(d *cluster.DriveView) { d.Alive = false }
func setOnline(d *cluster.DriveView)  { d.Alive = true }
func setGone(d *cluster.DriveView)    { d.State, d.Alive = metapb.Drive_GONE, false }

type testEnv struct {
	t      *testing.T
	layout *fakeLayout
	runner *jobs.Runner
	rng    *rand.Rand
}

func newTestEnv(t *testing.T, scheme erasure.Scheme, nodes, drives int) *testEnv {
	w := &testEnv{t: t, layout: &fakeLayout{}, runner: jobs.New(leaderView{}, slog.New(slog.DiscardHandler)), rng: rand.New(rand.NewPCG(1, uint64(nodes)))}
	w.layout.view = &cluster.View{Version: 1, Cluster: id.Cluster{1}, Scheme: scheme, Settings: &metapb.Settings{}}
	for range nodes {
		w.addNode(drives)
	}
	return w
}

// addNode adds a node with the given number of drives.
func (e *testEnv) addNode(drives int) (names []id.Drive) {
	n := id.Node{byte(len(e.layout.View().Nodes) + 1)}
	e.layout.update(func(v *cluster.View) {
		v.Nodes = append(v.Nodes, cluster.NodeView{ID: n, Storage: true, Alive: true})
		for range drives {
			name := id.Drive{byte(e.rng.Uint32()), byte(e.rng.Uint32()), n[0], byte(len(v.Drives))}
			d := nodetest.NewDrive(name)
			v.Drives = append(v.Drives, cluster.DriveView{ID: name, Node: n, Alive: true, CapacityBytes: 1 << 40, Status: d.Status()})
			names = append(names, name)
		}
	})
	return names
}

// fixedDowntime reports the same downtime for every drive.
type fixedDowntime time.Duration

func (d fixedDowntime) Downtime(id.Drive) time.Duration { return time.Duration(d) }
func (fixedDowntime) RepairAfter() time.Duration        { return 15 * time.Minute }

func (e *testEnv) config() Config {
	return Config{Layout: e.layout, Monitor: fixedDowntime(0), Logger: slog.New(slog.DiscardHandler)}
}

// newSituation returns the situation of a group whose missing members have been missing for downtime.
func newSituation(v *cluster.View, g *raftgroup.GroupStatus, downtime time.Duration) *situation {
	s := &situation{drives: shardmove.NewDriveSet(v), group: g, missingFor: map[uint64]time.Duration{}, repairAfter: 15 * time.Minute, settled: true}
	s.downtime = func(d id.Drive) time.Duration {
		if s.drives.Alive(d) {
			return 0
		}
		return downtime
	}
	for _, m := range g.Members {
		s.missingFor[m.RaftID] = downtime
	}
	return s
}
