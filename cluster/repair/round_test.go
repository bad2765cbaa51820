package repair

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/proto/metapb"
)

func TestDataWithFewestShardsIsRebuiltFirst(t *testing.T) {
	w := newTestEnv(t, 12)
	w.putSmallObjects(100)
	w.loseDrive(w.drives[0])
	w.loseDrive(w.drives[1])
	var missing []int
	w.repair.cfg.batchLen = 4
	w.repair.cfg.Shards = &rebuildHooks{Shards: w.repair.cfg.Shards, before: func(_ int, ref fanout.Ref) {
		missing = append(missing, len(w.repair.shardsWithoutDrive(ref)))
	}}
	w.repairUntilIdle()
	if first := slices.Index(missing, 1); first < 1 || slices.Contains(missing[first:], 2) {
		t.Errorf("missing shards in the order of repair: %v", missing)
	}
	w.checkShardsMatchRecords()
}

// failingUrgentRebuilds fails every rebuild of more than one shard.
type failingUrgentRebuilds struct{ Shards }

func (s failingUrgentRebuilds) RebuildAndCheck(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error {
	return s.Rebuild(ctx, ref, missing, to)
}

func (s failingUrgentRebuilds) Rebuild(ctx context.Context, ref fanout.Ref, missing []int, to []id.Drive) error {
	if len(missing) > 1 {
		return errors.ErrUnsupported
	}
	return s.Shards.Rebuild(ctx, ref, missing, to)
}

func TestFailingUrgentDataDoesNotBlockOtherRepairs(t *testing.T) {
	w := newTestEnv(t, 12)
	w.putSmallObjects(100)
	w.loseDrive(w.drives[0])
	w.loseDrive(w.drives[1])
	w.scan()
	w.repair.cfg.Shards = failingUrgentRebuilds{w.repair.cfg.Shards}
	for range 4 {
		w.repair.runIteration(t.Context())
		w.clock.advance(maxBackoff)
	}
	for _, ref := range w.refs() {
		if len(w.repair.shardsWithoutDrive(ref)) == 1 {
			t.Fatalf("%s was not repaired", ref.Data)
		}
	}
}

// With 4+2, the five survivors show that one of them is corrupt, but not which one.
func TestDriveRebuildDetectsSilentlyCorruptSource(t *testing.T) {
	w := newTestEnv(t, 6)
	w.corruptSilently(1)
	w.loseDrive(w.drives[0])
	w.addDrive()
	w.scan()
	w.repair.runIteration(t.Context())
	if st := w.repair.Stats(); len(w.shards(w.drives[6])) != 0 || st.Disputed != shardedObjects {
		t.Errorf("%d shards were written, stats = %+v", len(w.shards(w.drives[6])), st)
	}
}

func TestDriveRebuildAlsoRepairsCorruptSource(t *testing.T) {
	w := newTestEnv(t, 6)
	for _, s := range w.shards(w.drives[1]) {
		w.drives[1].FlipBit(s, 0, 0)
	}
	w.loseDrive(w.drives[0])
	w.addDrive()
	w.repairUntilIdle()
	w.checkShardsMatchRecords()
	w.readWithout(2, 3)
}

// newDriveReplacement returns an environment in which a drive with many shards has been replaced.
func newDriveReplacement(t *testing.T) *testEnv {
	w := newTestEnv(t, 6)
	w.putSmallObjects(200)
	w.loseDrive(w.drives[0])
	w.addDrive()
	w.scan()
	return w
}

func TestRepairObeysRateLimitAndReportsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 10_000
		w := newDriveReplacement(t)
		w.repair.cfg.Now, w.layout.view.Settings = time.Now, &metapb.Settings{RepairBytesPerSecond: limit}
		var total int64
		for _, ref := range w.refs() {
			total += ref.Layout.ShardLen()
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.repair.newRunner().Run(ctx, w.repair.job())
		time.Sleep(time.Minute)
		st := w.repair.Stats()
		if st.RebuiltBytes < 55*limit || st.RebuiltBytes > 65*limit {
			t.Errorf("rebuilt %d bytes in a minute at %d per second", st.RebuiltBytes, limit)
		}
		if unacked := st.RebuiltBytes + st.QueuedBytes - total; unacked < 0 || unacked > 10*limit || st.BytesPerSecond == 0 {
			t.Errorf("stats = %+v, want %d bytes in total", st, total)
		}
		w.layout.mu.Lock()
		w.layout.view.Settings = nil
		w.layout.mu.Unlock()
		time.Sleep(2 * pollInterval)
		if st := w.repair.Stats(); st.RebuiltBytes != total || st.QueuedBytes != 0 {
			t.Errorf("stats = %+v after the limit was removed", st)
		}
	})
}

// serviceConn passes calls directly to a Service.
type serviceConn struct {
	grpc.ClientConnInterface
	service *Service
}

func (c serviceConn) Invoke(ctx context.Context, _ string, request, response any, _ ...grpc.CallOption) error {
	a, err := c.service.rebuild(ctx, proto.CloneOf(request.(*metapb.Answer)))
	if err == nil {
		proto.Merge(response.(*metapb.Answer), a)
	}
	return err
}

func TestLeaderSharesBatchesWithOtherNodes(t *testing.T) {
	for name, c := range map[string]struct {
		level         release.Level
		started, help bool
	}{
		"all nodes running":  {release.SharedRepair, true, true},
		"helpers failing":    {release.SharedRepair, false, false},
		"upgrade unfinished": {release.SharedRepair - 1, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newDriveReplacement(t)
			w.drives[6].SetDelay(nodetest.Commit, time.Millisecond)
			w.layout.view.Level, w.repair.cfg.batchLen = c.level, 4
			services := map[string]*Service{}
			var helpers []*Repairer
			for i := range w.layout.view.Nodes[1:] {
				n := &w.layout.view.Nodes[i+1]
				helper, err := New(w.repair.cfg)
				must(t, err)
				n.Local, n.PeerAddress, helpers = false, n.ID.String(), append(helpers, helper)
				if services[n.PeerAddress] = new(Service); c.started {
					services[n.PeerAddress].Attach(helper)
				}
			}
			w.repair.cfg.Dial = func(address string) grpc.ClientConnInterface { return serviceConn{service: services[address]} }
			w.repairUntilIdle()
			rebuilt := w.repair.Stats().Rebuilt
			for i, helper := range helpers {
				n := helper.Stats().Rebuilt
				if rebuilt += n; (n > 0) != c.help {
					t.Errorf("%s: helper %d rebuilt %d shards", name, i, n)
				}
			}
			if want := len(w.refs()); int(rebuilt) != want {
				t.Errorf("%s: %d shards were rebuilt, want %d", name, rebuilt, want)
			}
			w.checkShardsMatchRecords()
		})
	}
}
