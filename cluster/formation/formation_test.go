package formation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
	"holdfast/internal/id"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/formpb"
)

// checkSingleCluster fails the test unless all hosts ended up in one cluster, created from a single
// plan with the given number of nodes.
func checkSingleCluster(t *testing.T, planned int, hosts ...*host) *Plan {
	t.Helper()
	var plan *Plan
	members := 0
	for _, h := range hosts {
		for _, r := range h.results { // one result per start
			if r.Cluster != hosts[0].result.Cluster {
				t.Fatalf("%s is in cluster %s, %s in %s", h.address, r.Cluster, hosts[0].address, hosts[0].result.Cluster)
			}
			if r.Plan == nil {
				continue
			}
			if plan == nil {
				plan = r.Plan
			}
			if !reflect.DeepEqual(plan, r.Plan) {
				t.Fatalf("two plans: %+v and %+v", plan, r.Plan)
			}
		}
		if h.result.Plan != nil {
			members++
		}
	}
	if plan == nil || members != planned || len(plan.Nodes) != planned {
		t.Fatalf("%d nodes formed the cluster, expected %d: %+v", members, planned, plan)
	}
	return plan
}

// addFourHosts adds hosts 1 to 4, each of which has only host 1 as its join address.
func addFourHosts(p *testEnv) []*host {
	var all []*host
	for n := 1; n <= 4; n++ {
		all = append(all, p.addHost(n, nil, 1))
	}
	return all
}

func TestFourNodesFormOneCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		hosts := addFourHosts(p)
		for _, h := range hosts[:3] {
			h.boot()
		}
		time.Sleep(time.Hour)
		for _, h := range hosts[:3] {
			if h.formed() {
				t.Fatal("three nodes of four formed a cluster")
			}
			if text := h.logOutput(); !strings.Contains(text, "waiting for 1 more node to form the cluster; available nodes: node1, node2, node3") || strings.Count(text, "\n") > 361 {
				t.Fatalf("%d lines: %.300s", strings.Count(text, "\n"), text)
			}
		}
		hosts[3].boot()
		p.waitFor(10*time.Second, "they form a cluster", p.allFormed(hosts...))
		plan := checkSingleCluster(t, 4, hosts...)
		if plan.Scheme != (erasure.Scheme{K: 5, M: 3}) || plan.Groups != 16 || plan.Coordinator != (id.Node{1}) || plan.Created.IsZero() {
			t.Errorf("%+v", plan)
		}
		seen := map[id.Drive]bool{}
		for i, n := range plan.Nodes {
			if n.ID != (id.Node{byte(i + 1)}) || n.PeerAddress != hostAddress(i+1) || n.Zone != "z" || len(n.Drives) != 2 || n.Drives[1].Path != "/b" {
				t.Errorf("%+v", n)
			}
			for _, d := range n.Drives {
				if d.ID.IsZero() || seen[d.ID] {
					t.Errorf("drive ID %s", d.ID)
				}
				seen[d.ID] = true
			}
		}
		p.stopAll()
	})
}

// TestCrashAtEveryWrite crashes each node just before and just after each of its writes, and
// restarts it after a short or a long delay. The nodes must always form a single cluster from a
// single plan.
func TestCrashAtEveryWrite(t *testing.T) {
	for who := range 4 {
		for write := 1; write <= 3; write++ {
			for _, after := range []bool{false, true} {
				for _, away := range []time.Duration{time.Second, time.Minute} {
					t.Run(fmt.Sprintf("node %d write %d after %v away %s", who+1, write, after, away), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) { runCrashScenario(t, who, write, after, away) })
					})
				}
			}
		}
	}
}

func runCrashScenario(t *testing.T, victimIndex, write int, after bool, downtime time.Duration) {
	p := newTestEnv(t)
	hosts := addFourHosts(p)
	victim := hosts[victimIndex]
	victim.disk.crashAt, victim.disk.after = write, after
	p.bootAll()
	crashed := func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return victim.former == nil
	}
	p.waitFor(10*time.Minute, "it crashes or forms", func() bool { return crashed() || p.allFormed(hosts...)() })
	if crashed() {
		<-victim.done
		time.Sleep(downtime)
		victim.boot()
	}
	p.waitFor(10*time.Minute, "they form a cluster", p.allFormed(hosts...))
	checkSingleCluster(t, 4, hosts...)
	// Run returns the plan on every restart until MarkJoined succeeds, and never afterwards.
	for _, h := range hosts {
		h.shutdown()
		h.boot()
	}
	p.waitFor(time.Minute, "they know it", p.allFormed(hosts...))
	plan := checkSingleCluster(t, 4, hosts...)
	for _, h := range hosts {
		if err := h.former.MarkJoined(plan.Cluster); errors.Is(err, errCrashed) {
			<-h.done
			h.change = func(c *Config) { c.Cluster = plan.Cluster } // as read from its formatted drives
			h.boot()
			p.waitFor(time.Minute, "it knows it", h.formed)
			if again := h.result.Plan != nil; again == after || again && !reflect.DeepEqual(h.result.Plan, plan) {
				t.Fatalf("after a crash in MarkJoined: %+v", h.result)
			}
			err = h.former.MarkJoined(plan.Cluster)
			if err != nil {
				t.Fatal(err)
			}
		} else if err != nil {
			t.Fatal(err)
		}
		h.shutdown()
		if h.disk.saved.Phase != formpb.Phase_MEMBER || h.disk.saved.Plan != nil {
			t.Fatalf("saved state after MarkJoined: %v", h.disk.saved)
		}
	}
	p.stopAll()
}

// TestRandomCrashesAndPartitions checks that the nodes form a single cluster after a period of
// random crashes and link failures.
func TestRandomCrashesAndPartitions(t *testing.T) {
	slowtest.Integration(t)
	rounds := 150
	if testing.Short() {
		rounds = 20
	}
	for seed := range uint64(rounds) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			p := newTestEnv(t)
			p.seed = seed * 100
			var hosts []*host
			count := 4 + r.IntN(3) // a fifth or sixth node is left out of the plan
			for n := 1; n <= count; n++ {
				hosts = append(hosts, p.addHost(n, nil, 1+r.IntN(count), 1+r.IntN(count), 1))
			}
			p.bootAll()
			for range 40 {
				time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
				h := hosts[r.IntN(count)]
				switch r.IntN(4) {
				case 0:
					if h.former != nil {
						h.shutdown()
					}
				case 1:
					if h.former == nil {
						h.boot()
					}
				case 2:
					p.mu.Lock()
					p.cut[[2]string{h.address, hostAddress(1 + r.IntN(count))}] = r.IntN(3) > 0
					p.mu.Unlock()
				case 3:
					p.mu.Lock()
					p.slow[h.address] = time.Duration(r.IntN(2500)) * time.Millisecond
					p.mu.Unlock()
				}
			}
			p.mu.Lock()
			clear(p.cut)
			clear(p.slow)
			p.mu.Unlock()
			for _, h := range hosts {
				if h.former == nil {
					h.boot()
				}
			}
			p.waitFor(10*time.Minute, fmt.Sprintf("seed %d: they form a cluster", seed), p.allFormed(hosts...))
			checkSingleCluster(t, 4, hosts...)
			p.stopAll()
		})
	}
}

// TestTwoCoordinators partitions six nodes so that two coordinators each see four nodes, two of
// them in common.
func TestTwoCoordinators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		var hosts []*host
		for n := 1; n <= 6; n++ {
			hosts = append(hosts, p.addHost(n, nil, 1, 2, 3, 4, 5, 6))
		}
		cut := func(on bool) { // nodes 1 and 2 cannot reach 5 and 6
			for _, a := range []int{1, 2} {
				for _, b := range []int{5, 6} {
					p.cut[[2]string{hostAddress(a), hostAddress(b)}], p.cut[[2]string{hostAddress(b), hostAddress(a)}] = on, on
				}
			}
		}
		cut(true)
		// Nodes 3 and 4 respond slowly, so that both plans are in flight at the same time.
		p.slow[hostAddress(3)], p.slow[hostAddress(4)] = 1500*time.Millisecond, 1500*time.Millisecond
		p.bootAll()
		time.Sleep(20 * time.Second)
		p.mu.Lock()
		cut(false)
		clear(p.slow)
		p.mu.Unlock()
		p.waitFor(5*time.Minute, "they form a cluster", p.allFormed(hosts...))
		checkSingleCluster(t, 4, hosts...)
		p.stopAll()
	})
}

// TestLateNodeJoins checks that a front node and a late storage node join the cluster without being
// in the plan.
func TestLateNodeJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		hosts := addFourHosts(p)
		front := p.addHost(5, func(c *Config) { c.Self.Paths, c.Expect, c.Store = nil, 0, nil }, 2)
		p.bootAll()
		p.waitFor(time.Minute, "they form a cluster", p.allFormed(append(hosts, front)...))
		late := p.addHost(6, nil, 3)
		late.boot()
		p.waitFor(5*time.Second, "the late one joins", late.formed)
		for _, h := range []*host{front, late} {
			if h.result.Plan != nil || h.result.Cluster != hosts[0].result.Cluster {
				t.Errorf("%s: %+v", h.address, h.result)
			}
		}
		for _, h := range hosts {
			if err := h.former.MarkJoined(h.result.Cluster); err != nil {
				t.Fatal(err)
			}
		}
		later := p.addHost(7, func(c *Config) { c.Expect = 0 }, 6)
		later.boot()
		p.waitFor(5*time.Second, "it joins by one that joined", later.formed)
		if seeds := fmt.Sprint(later.former.Seeds(t.Context())); seeds != "[host6:9002]" {
			t.Errorf("seeds: %s", seeds)
		}
		// A restarted member already knows its cluster and only requests gossip addresses.
		member := p.addHost(8, func(c *Config) { c.Cluster = hosts[0].result.Cluster }, 1, 9)
		member.boot()
		p.waitFor(5*time.Second, "it knows its cluster", member.formed)
		if seeds := fmt.Sprint(member.former.Seeds(t.Context())); seeds != "[host1:9002]" || member.disk.writes > 0 {
			t.Errorf("seeds: %s; %d writes", seeds, member.disk.writes)
		}
		checkSingleCluster(t, 4, append(hosts, front, late, later, member)...)
		p.stopAll()
	})
}

// TestFormationWaitsForUnreachableJoinAddress checks that a node with --expect 1 does not form its
// own cluster while its --join address is unreachable.
func TestFormationWaitsForUnreachableJoinAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		alone := func(c *Config) { c.Expect, c.Self.Paths = 1, []string{"/a"} }
		first, second := p.addHost(1, alone), p.addHost(2, alone, 1)
		first.boot()
		p.waitFor(time.Minute, "the first begins", first.formed)
		begun := first.result.Cluster
		first.shutdown()
		second.boot()
		time.Sleep(time.Minute)
		if text := second.logOutput(); second.formed() || !strings.Contains(text, "waiting for host1 to respond, because a cluster may already exist there") {
			t.Errorf("formed: %v\n%s", second.formed(), text)
		}
		first.boot()
		p.waitFor(time.Minute, "the second joins", second.formed)
		if second.result.Cluster != begun || second.result.Plan != nil {
			t.Errorf("%+v, the first has %s", second.result, begun)
		}
		p.stopAll()
	})
}

// TestJoinNameResolvesToAllNodes uses a name that resolves to all nodes including the local one,
// like a Kubernetes headless service.
func TestJoinNameResolvesToAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		var hosts []*host
		var all []string
		var asked atomic.Int64
		for n := 1; n <= 4; n++ {
			all = append(all, hostAddress(n))
			hosts = append(hosts, p.addHost(n, func(c *Config) {
				c.Join = []string{"all:9001"}
				c.Resolve = func(context.Context, string) []string { asked.Add(1); return all }
			}))
		}
		p.bootAll()
		p.waitFor(time.Minute, "they form a cluster", p.allFormed(hosts...))
		checkSingleCluster(t, 4, hosts...)
		member := p.addHost(5, func(c *Config) {
			c.Cluster, c.Join = hosts[0].result.Cluster, []string{"all:9001"}
			c.Resolve = func(context.Context, string) []string { return all[1:3] }
		})
		member.boot()
		p.waitFor(5*time.Second, "it knows its cluster", member.formed)
		if seeds := fmt.Sprint(member.former.Seeds(t.Context())); seeds != "[host2:9002 host3:9002]" {
			t.Errorf("seeds: %s", seeds)
		}
		before := asked.Load()
		for range 100 {
			hosts[0].former.Seeds(t.Context())
		}
		if n := asked.Load() - before; n > 1 {
			t.Errorf("the name was looked up %d times in a moment", n)
		}
		p.stopAll()
	})
}

func TestConfigMismatchIdentifiesNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		hosts := addFourHosts(p)[:2]
		hosts = append(hosts, p.addHost(3, func(c *Config) { c.Expect = 5 }, 1), p.addHost(4, func(c *Config) { c.Scheme = erasure.Scheme{K: 4, M: 4} }, 1))
		p.bootAll()
		time.Sleep(time.Minute)
		text := hosts[0].logOutput()
		for _, want := range []string{"waiting for 2 more nodes to form the cluster; available nodes: node1, node2", "node3 (host3:9001) was started with --expect 5, this node with --expect 4",
			"node4 (host4:9001) was started with --scheme 4+4, this node with 0+0"} {
			if !strings.Contains(text, want) {
				t.Errorf("the log does not contain %q:\n%s", want, text)
			}
		}
		if p.allFormed(hosts[0])() || p.allFormed(hosts[2])() {
			t.Error("nodes that do not agree formed a cluster")
		}
		// The operator restarts them with matching settings.
		for _, h := range hosts[2:] {
			h.shutdown()
			h.change = func(c *Config) { c.Join = []string{hostAddress(1)} }
			h.boot()
		}
		p.waitFor(time.Minute, "they form a cluster", p.allFormed(hosts...))
		checkSingleCluster(t, 4, hosts...)
		p.stopAll()
	})
}

func TestJoinRejectsNodesFromTwoClusters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		p.addHost(1, func(c *Config) { c.Cluster = id.Cluster{1} })
		p.addHost(2, func(c *Config) { c.Cluster = id.Cluster{2} })
		h := p.addHost(3, nil, 1, 2)
		p.bootAll()
		<-h.done
		if h.err == nil || !strings.Contains(h.err.Error(), "host1:9001") || !strings.Contains(h.err.Error(), id.Cluster{2}.String()) {
			t.Error(h.err)
		}
		p.stopAll()
	})
}

func TestWaitReasonListsMissingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		first, second := p.addHost(1, nil, 1, 2, 3, 4), p.addHost(2, nil, 1, 2, 3, 4, 5)
		first.boot()
		second.boot()
		time.Sleep(15 * time.Second)
		if text := first.logOutput(); !strings.Contains(text, "waiting for host3, host4 to form the cluster; available nodes: node1, node2") {
			t.Error(text)
		}
		if text := second.logOutput(); !strings.Contains(text, "waiting for 2 of host3, host4, host5 to form the cluster") {
			t.Error(text)
		}
		p.stopAll()
	})
}

// TestUnreachableNodeIsLogged checks that the log contains the node's address and the cause of the
// failure.
func TestUnreachableNodeIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		h := p.addHost(1, nil, 9)
		h.boot()
		time.Sleep(15 * time.Second)
		if text := h.logOutput(); !strings.Contains(text, "host9:9001: unexpected EOF") {
			t.Error(text)
		}
		p.stopAll()
	})
}

// TestStaleResponseDoesNotAbortPlan delivers a response that predates the plan after the plan was
// accepted. Treating it as "unknown plan" would abandon a plan that may be committed.
func TestStaleResponseDoesNotAbortPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		h := p.addHost(2, nil, 1)
		h.change(&Config{})
		f, err := New(Config{Self: Self{ID: id.Node{2}, PeerAddress: hostAddress(2), Paths: []string{"/a"}}, Expect: 2, ChooseParams: defaultParams, Caller: fakeCaller{h}, Store: h.disk})
		if err != nil {
			t.Fatal(err)
		}
		plan, err := newPlan([]*formpb.Info{{Id: (&id.Node{1})[:], PeerAddress: hostAddress(1), Paths: []string{"/a"}}, {Id: (&id.Node{2})[:], PeerAddress: hostAddress(2), Paths: []string{"/a"}}},
			id.Node{1}, &Config{Expect: 2, Rand: rand.NewChaCha8([32]byte{}), ChooseParams: func([]int, erasure.Scheme) (ClusterParams, error) {
				return ClusterParams{erasure.Scheme{K: 1, M: 0}, 1, 1}, nil
			}}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		old := &formpb.Hello{Self: plan.Nodes[0].Info, Expect: 2, Phase: formpb.Phase_IDLE, Verdict: formpb.Hello_UNKNOWN}
		f.cfg.Caller = stubHelloCaller{fakeCaller{h}, func() *formpb.Hello {
			if o, err := f.onAccept(id.Node{1}, plan); err != nil || !o.Done {
				t.Error(o, err)
			}
			return old
		}}
		f.addAddress(hostAddress(1))
		f.sendHellos(t.Context())
		if err := f.step(t.Context()); err != nil {
			t.Fatal(err)
		}
		if f.phase() != formpb.Phase_ACCEPTED {
			t.Fatal("a stale response aborted the plan")
		}
		// The same response to a request about the plan does abort it.
		f.cfg.Caller = stubHelloCaller{fakeCaller{h}, func() *formpb.Hello { return old }}
		f.sendHellos(t.Context())
		if err := f.step(t.Context()); err != nil {
			t.Fatal(err)
		}
		if f.phase() != formpb.Phase_IDLE {
			t.Fatal("the plan was not aborted")
		}
	})
}

type stubHelloCaller struct {
	fakeCaller
	answer func() *formpb.Hello
}

func (c stubHelloCaller) Hello(_ context.Context, _ string, _ *formpb.Hello) (*formpb.Hello, error) {
	return c.answer(), nil
}

func TestParsePlanRejectsInvalidPlans(t *testing.T) {
	info := func(n byte) *formpb.Info {
		return &formpb.Info{Id: (&id.Node{n})[:], PeerAddress: hostAddress(int(n)), Paths: []string{"/a", "/b"}}
	}
	make := func() *formpb.Plan {
		p, err := newPlan([]*formpb.Info{info(1), info(2), info(3), info(4)}, id.Node{1}, &Config{Expect: 4, Rand: rand.NewChaCha8([32]byte{}), ChooseParams: defaultParams}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	if _, err := parsePlan(make()); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(p *formpb.Plan){
		"no cluster":     func(p *formpb.Plan) { p.Cluster = nil },
		"no ID":          func(p *formpb.Plan) { p.Id = nil },
		"coordinator":    func(p *formpb.Plan) { p.Coordinator = (&id.Node{9})[:] },
		"scheme":         func(p *formpb.Plan) { p.K = 0 },
		"few nodes":      func(p *formpb.Plan) { p.Nodes = p.Nodes[:3] },
		"node twice":     func(p *formpb.Plan) { p.Nodes[1] = p.Nodes[0] },
		"no drives":      func(p *formpb.Plan) { p.Nodes[1].Drives = nil },
		"drive twice":    func(p *formpb.Plan) { p.Nodes[1].Drives[0].Id = p.Nodes[0].Drives[0].Id },
		"no groups":      func(p *formpb.Plan) { p.Groups = 0 },
		"node without":   func(p *formpb.Plan) { p.Nodes[2].Info = nil },
		"short drive ID": func(p *formpb.Plan) { p.Nodes[2].Drives[0].Id = []byte{1} },
	} {
		p := make()
		spoil(p)
		if _, err := parsePlan(p); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestRunFailsIfChooseParamsFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestEnv(t)
		h := p.addHost(1, func(c *Config) {
			c.Expect = 1
			c.ChooseParams = func([]int, erasure.Scheme) (ClusterParams, error) {
				return ClusterParams{}, errors.New("too few drives")
			}
		})
		h.boot()
		<-h.done
		if h.err == nil || !strings.Contains(h.err.Error(), "too few drives") || h.disk.writes > 0 {
			t.Error(h.err)
		}
		p.stopAll()
	})
}
