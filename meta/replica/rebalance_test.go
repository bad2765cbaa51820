package replica_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/replicaplan"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/meta/raftgroup"
	"holdfast/proto/metapb"
)

// rebalanceSim is a sim in which each host runs a rebalancer for the groups it leads, as real nodes
// do.
type rebalanceSim struct {
	*sim
	rebalancers []*replicaplan.Manager

	view sync.Mutex
	now  *cluster.View
}

func (*rebalanceSim) Downtime(id.Drive) time.Duration { return 0 }
func (*rebalanceSim) RepairAfter() time.Duration      { return time.Hour }

func (s *rebalanceSim) View() *cluster.View {
	s.view.Lock()
	defer s.view.Unlock()
	return s.now
}

// joinHost adds a host's drive to the layout.
func (s *rebalanceSim) joinHost(host int) {
	d := nodetest.NewDrive(s.drives[host].ID)
	s.view.Lock()
	defer s.view.Unlock()
	v := *s.now
	n := id.Node{byte(host + 1)}
	v.Version++
	v.Nodes = append(slices.Clone(v.Nodes), cluster.NodeView{ID: n, Storage: true, Alive: true})
	v.Drives = append(slices.Clone(v.Drives), cluster.DriveView{ID: s.drives[host].ID, Node: n, Alive: true, CapacityBytes: 1 << 40, Status: d.Status()})
	s.now = &v
}

// groupStatuses returns the status of each group, as reported by its most recent leader.
func (s *rebalanceSim) groupStatuses(ctx context.Context) []raftgroup.GroupStatus {
	all := make([]raftgroup.GroupStatus, s.cfg.Groups+1)
	for i := range s.hosts {
		for g, st := range s.host(i).Status(ctx).Groups {
			if !st.Leader.IsZero() && st.Term >= all[g].Term {
				all[g] = st
			}
		}
	}
	return all
}

func newRebalanceSim(t *testing.T, seed uint64, hosts, initialHosts, factor int, groups uint32) *rebalanceSim {
	e := &rebalanceSim{now: &cluster.View{Version: 1, Settings: &metapb.Settings{}}}
	e.sim = newCustomSim(t, seed, hosts, 1, factor, groups, func(s *sim) { s.cfg.Bootstrap = newBootstrap(factor, s.drives[:initialHosts]) })
	for i := range initialHosts {
		e.joinHost(i)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for i := range hosts {
		b, err := replicaplan.New(replicaplan.Config{
			Monitor: e, Layout: e, Groups: e.host(i),
			Members: func(ctx context.Context) map[uint32][]id.Drive { return shardmove.MembersByGroup(e.groupStatuses(ctx)) }, Logger: testLogger(t),
		})
		if err != nil {
			t.Fatal(err)
		}
		e.rebalancers = append(e.rebalancers, b)
		all.Go(func() { jobs.New(e.host(i), testLogger(t)).Run(ctx, b.Job()) })
	}
	t.Cleanup(func() { cancel(); all.Wait() })
	return e
}

// isBalanced reports whether no host has a replica move pending or in progress.
func (s *rebalanceSim) isBalanced() bool {
	for i, b := range s.rebalancers {
		if p := b.Progress(); !p.Surveyed || p.LeftReplicas > 0 || len(s.host(i).UnstableGroups(s.t.Context())) > 0 {
			return false
		}
	}
	return true
}

// interruptMoves transfers the leadership of each group during its first move, and records the
// group in interrupted.
func (s *rebalanceSim) interruptMoves(interrupted map[uint32]bool) {
	for g, st := range s.groupStatuses(s.t.Context()) {
		learner, begun := shardmove.Learner(&st)
		if !begun || interrupted[uint32(g)] || st.Joint {
			continue
		}
		interrupted[uint32(g)] = true
		for _, d := range shardmove.Voters(&st) {
			if d != st.Leader && d != learner {
				s.host(s.hostIndex(st.Leader)).TransferTo(uint32(g), d)
				break
			}
		}
	}
}

// A new leader must resume an interrupted move instead of waiting for the old leader's learner to
// time out.
func TestRebalanceAfterJoinSurvivesLeaderChanges(t *testing.T) {
	slowtest.Integration(t)
	for seed := range scaleForShort(3) {
		synctest.Test(t, func(t *testing.T) {
			e := newRebalanceSim(t, 60+uint64(seed), 5, 4, 3, 16)
			for g := range uint32(17) {
				e.putKeys(g, 30) // more entries than the log retains
			}
			e.waitUntil("the cluster is balanced", time.Minute, e.isBalanced)
			shaken, begin := map[uint32]bool{}, time.Now()
			e.drives[4].Disk.SyncTime = func() time.Duration { return 100 * time.Millisecond }
			e.joinHost(4)
			e.waitUntil("the cluster is balanced again", 5*time.Minute, func() bool {
				e.interruptMoves(shaken)
				return len(shaken) > 0 && e.isBalanced()
			})
			took, arrived := time.Since(begin), 0
			for _, st := range e.groupStatuses(t.Context()) {
				if slices.Contains(shardmove.Voters(&st), e.drives[4].ID) {
					arrived++
				}
			}
			t.Logf("%d moves were interrupted; %d replicas moved; balanced after %v", len(shaken), arrived, took)
			if len(shaken) < 4 || arrived < 17*3/5-2 {
				t.Errorf("%d moves were interrupted, %d replicas moved", len(shaken), arrived)
			}
			if took > 90*time.Second { // an unused learner would block its group for 30 s
				t.Errorf("rebalancing took %v", took)
			}
			e.close()
		})
	}
}
