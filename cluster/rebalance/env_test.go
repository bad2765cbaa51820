package rebalance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/placement"
	"holdfast/cluster/shardmove"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/metatest"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/meta/raftgroup"
	"holdfast/node"
	"holdfast/node/client"
	"holdfast/object"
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

// Place implements object.Placer. It chooses among the drives that accept shards.
func (l *fakeLayout) Place(data id.Data, n int) (chosen, spares []id.Drive) {
	f := shardmove.NewDriveSet(l.View())
	return placement.Choose(f.Candidates(f.AcceptsShards), data, n, f.View.Scheme.M)
}

// versionedMetadata makes the groups use the version of the fake layout. In production the two
// match because the layout is derived from the groups.
type versionedMetadata struct {
	*records
	layout *fakeLayout
}

type records = metatest.Groups // The alias avoids a conflict between the embedded field and the Groups method.

func (m versionedMetadata) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	version := m.layout.View().Version
	if p := cmd.GetPutDrive(); p.GetIfVersion() != 0 {
		if p.IfVersion != version {
			return nil, kind.New(kind.Conflict, "the layout has changed")
		}
		p.IfVersion = 0
	}
	res, err := m.records.Apply(ctx, group, cmd)
	if res.GetLayoutVersion() != 0 {
		res.LayoutVersion = version
	}
	return res, err
}

const testGroups = 3

type testEnv struct {
	t       *testing.T
	meta    *metatest.Groups
	routes  *client.Drives
	layout  *fakeLayout
	shards  *fanout.Fanout
	engine  *object.Engine
	drives  map[id.Drive]*nodetest.Drive
	bodies  map[string][]byte
	rng     *rand.Rand
	damage  atomic.Int64 // number of missing shards reported by readers
	scheme  erasure.Scheme
	repairs fakeRepairs
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newTestEnv(t *testing.T, scheme erasure.Scheme, nodes, drives int) *testEnv {
	w := &testEnv{t: t, meta: metatest.New(testGroups), routes: client.NewDrives(), layout: &fakeLayout{}, drives: map[id.Drive]*nodetest.Drive{},
		bodies: map[string][]byte{}, rng: rand.New(rand.NewPCG(1, uint64(nodes))), scheme: scheme}
	w.layout.view = &cluster.View{Version: 1, Cluster: id.Cluster{1}, Scheme: scheme, Settings: &metapb.Settings{}}
	for g := range uint32(testGroups) {
		_, err := w.meta.Apply(t.Context(), g+1, &metapb.Command{Op: &metapb.Command_CountData{CountData: &metapb.CountData{}}})
		must(t, err)
	}
	for range nodes {
		w.addNode(drives)
	}
	var err error
	w.shards, err = fanout.New(fanout.Config{Drives: w.routes, OnDamage: func(node.Shard, id.Drive, error) { w.damage.Add(1) }})
	must(t, err)
	w.engine, err = object.New(object.Config{Metadata: w.meta, Shards: w.shards, Placer: w.layout, Scheme: scheme})
	must(t, err)
	must(t, w.engine.CreateBucket(t.Context(), object.CreateBucketRequest{Name: "b", Owner: "root"}))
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
			e.drives[name] = d
			e.routes.Add(d)
			v.Drives = append(v.Drives, cluster.DriveView{ID: name, Node: n, Alive: true, CapacityBytes: 1 << 40, Status: d.Status()})
			_, err := e.meta.Apply(e.t.Context(), meta.SystemGroup, &metapb.Command{Op: &metapb.Command_PutDrive{
				PutDrive: &metapb.PutDrive{Drive: &metapb.Drive{Id: name[:], Node: n[:]}}}})
			must(e.t, err)
			names = append(names, name)
		}
	})
	return names
}

// putObjects writes n objects of about size bytes each.
func (e *testEnv) putObjects(n, size int) {
	e.t.Helper()
	for range n {
		body := make([]byte, size/2+e.rng.IntN(size))
		for j := range body {
			body[j] = byte(e.rng.Uint32())
		}
		key := fmt.Sprint("key", len(e.bodies))
		_, err := e.engine.Put(e.t.Context(), object.PutRequest{Bucket: "b", Key: key, Body: bytes.NewReader(body), Size: int64(len(body))})
		must(e.t, err)
		e.bodies[key] = body
	}
}

func (e *testEnv) read(ctx context.Context, key string) error { return e.readAfterDelay(ctx, key, 0) }

// readAfterDelay looks up an object, waits, and then reads and verifies it.
func (e *testEnv) readAfterDelay(ctx context.Context, key string, delay time.Duration) error {
	r, err := e.engine.Get(ctx, object.GetRequest{Bucket: "b", Key: key})
	if err != nil {
		return err
	}
	defer r.Close()
	if err := wait.Sleep(ctx, delay); err != nil {
		return err
	}
	var out bytes.Buffer
	if _, err := r.WriteTo(ctx, &out); err != nil {
		return err
	}
	if !bytes.Equal(out.Bytes(), e.bodies[key]) {
		return fmt.Errorf("%s differs", key)
	}
	return nil
}

func (e *testEnv) readAll() {
	e.t.Helper()
	for key := range e.bodies {
		must(e.t, e.read(e.t.Context(), key))
	}
}

// refs returns the Ref of every data record.
func (e *testEnv) refs() (refs []fanout.Ref) {
	e.t.Helper()
	for g := uint32(1); g <= testGroups; g++ {
		_, err := shardmove.EachRecord(e.t.Context(), e.meta, g, shardmove.NewDataScan(id.Drive{}), func(d *metapb.DataRecord) error {
			ref, err := shardmove.RefFromRecord(d)
			refs = append(refs, ref)
			return err
		})
		must(e.t, err)
	}
	return refs
}

// bytesByDrive returns the total size of the referenced shards on each drive.
func (e *testEnv) bytesByDrive() map[id.Drive]int64 {
	n := map[id.Drive]int64{}
	for _, ref := range e.refs() {
		for _, d := range ref.Drives {
			n[d] += ref.Layout.ShardLen()
		}
	}
	return n
}

// minMovedBytes returns the minimum number of bytes that must move to turn one distribution into
// another.
func minMovedBytes(before, after map[id.Drive]int64) (n int64) {
	for d := range after {
		n += max(0, after[d]-before[d])
	}
	return n
}

// checkShards fails the test unless every referenced shard is intact on its drive, and no drive has
// two shards of the same data. It returns the number of orphans.
func (e *testEnv) checkShards() (orphans int) {
	e.t.Helper()
	want := 0
	for _, ref := range e.refs() {
		seen := map[id.Drive]bool{}
		for i, name := range ref.Drives {
			if seen[name] {
				e.t.Fatalf("%s has two shards on drive %s", ref.Data, name)
			}
			seen[name] = true
			d := e.drives[name]
			if d == nil {
				e.t.Fatalf("shard %d of %s is on no drive", i, ref.Data)
			}
			must(e.t, d.Verify(context.Background(), ref.Layout.Shard(ref.Data, i), nil))
			want++
		}
	}
	have := 0
	for _, d := range e.drives {
		shards, open := d.Contents()
		if have += len(shards); open != 0 {
			e.t.Fatalf("%d writers are open", open)
		}
	}
	return have - want
}

// countMisplaced returns the number of shards on drives that placement does not select.
func (e *testEnv) countMisplaced() (n int) {
	f := shardmove.NewDriveSet(e.layout.View())
	stay := f.Candidates(func(d id.Drive) bool { return f.Disposition(d) == shardmove.Staying })
	for _, ref := range e.refs() {
		wanted, _ := placement.Choose(stay, ref.Data, len(ref.Drives), ref.Layout.M)
		for _, d := range ref.Drives {
			if !slices.Contains(wanted, d) {
				n++
			}
		}
	}
	return n
}

func (e *testEnv) config() Config {
	return Config{Metadata: versionedMetadata{e.meta, e.layout}, Shards: e.shards, Drives: e.routes, Layout: e.layout, Repairs: &e.repairs,
		Groups: staticGroups{}, Members: staticGroups{}.members}
}

// staticGroups leads all groups. Their replicas never move, because they are on a drive outside the
// layout.
type staticGroups struct{}

func (staticGroups) IsLeader(uint32) bool { return true }

func (staticGroups) Status(context.Context) (s raftgroup.Status) {
	for g := range uint32(testGroups + 1) {
		s.Groups = append(s.Groups, raftgroup.GroupStatus{Group: g, Leader: id.Drive{99}, Members: []raftgroup.MemberStatus{{RaftID: 1, Drive: id.Drive{99}, Voter: true, Active: true}}})
	}
	return s
}

func (g staticGroups) members(ctx context.Context) map[uint32][]id.Drive {
	return shardmove.MembersByGroup(g.Status(ctx).Groups)
}

func (staticGroups) MoveReplica(context.Context, uint32, id.Drive, id.Drive) error {
	return errors.New("unexpected replica move")
}

type leadership interface{ IsLeader(uint32) bool }

type jobGroups struct{ leadership }

func (jobGroups) Groups() uint32 { return testGroups }

// fakeRepairs records what the scan hands to repair.
type fakeRepairs struct {
	mu      sync.Mutex
	queued  map[id.Data]int
	overdue []id.Drive
	busy    atomic.Bool
}

func (f *fakeRepairs) Queue(_ context.Context, _ uint32, ids [][]byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.queued == nil {
		f.queued = map[id.Data]int{}
	}
	for _, data := range ids {
		f.queued[id.Data(data)]++
	}
	return nil
}

func (f *fakeRepairs) countQueued() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.queued)
}

func (f *fakeRepairs) SetUnplaceable(uint32, int64) {}
func (f *fakeRepairs) IsBusy(uint32) bool           { return f.busy.Load() }
func (f *fakeRepairs) Overdue() []id.Drive          { return f.overdue }

// start runs a Rebalancer until stop is called.
func (e *testEnv) start(cfg Config) (b *Rebalancer, stop func()) {
	e.t.Helper()
	b, err := New(cfg)
	must(e.t, err)
	ctx, cancel := context.WithCancel(e.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		b.Run(ctx, jobs.New(jobGroups{cfg.Groups}, b.cfg.Logger))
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

// isBalanced returns a condition that is true when an up-to-date survey of all groups has found
// nothing to move.
func isBalanced(w *testEnv, b *Rebalancer) func() bool {
	return func() bool {
		p := b.Progress()
		return p.Surveyed && p.LeftShards == 0 && w.countMisplaced() == 0
	}
}

// Full implements object.Placer.
func (l *fakeLayout) Full() bool { return false }

// IsRetiredOrLost implements object.Placer.
func (l *fakeLayout) IsRetiredOrLost(id.Drive) bool { return false }

func (e *testEnv) driveIDs() (names []id.Drive) {
	for _, d := range e.layout.View().Drives {
		names = append(names, d.ID)
	}
	return names
}
