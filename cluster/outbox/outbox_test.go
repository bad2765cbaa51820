package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/metatest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/wait"
	"holdfast/meta/fsm"
	"holdfast/proto/metapb"
)

const groupCount = 3

// leaderPollInterval is how often a jobs.Runner checks which groups the node leads.
const leaderPollInterval = time.Second

type groups = *metatest.Groups // the alias keeps the embedded field from colliding with the Groups method

// testCluster simulates metadata groups with a changing leader, and a target that records every
// delivery.
type testCluster struct {
	groups
	t *testing.T

	mu          sync.Mutex
	leader      int    // the node that leads all groups
	term        uint64 // the leader's term
	nodes       []*testNode
	fails       func() error      // called before each event to inject failures
	rejectedKey string            // the target rejects this key's bucket
	hungTarget  string            // target that never responds
	targets     []string          // targets that subscribe to every key
	sequence    map[string]int    // highest event number delivered, by key
	arrived     map[string]int    // delivery count by key and event number
	missed      []string          // events delivered out of order
	sent        map[string]int    // number of events created, by key
	gone        map[string]string // targets that were removed
	bulk        bool              // put writes large objects
	bulkTime    time.Duration     // how long the delivery of a large object takes

	level     atomic.Uint32 // the protocol level that the nodes see
	delayAcks bool          // some acknowledgments time out, and are applied later
	ackCount  int           // acknowledgments proposed
}

// Apply implements Metadata.
func (c *testCluster) Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error) {
	if cmd.GetAckEvents() == nil {
		return c.groups.Apply(ctx, group, cmd)
	}
	for _, a := range cmd.GetAckEvents().Acked {
		if len(a.Retain) > 0 && cmd.Needs < uint32(release.RetainedEvents) {
			c.t.Errorf("a command retains events, but needs only level %d", cmd.Needs)
		}
	}
	c.mu.Lock()
	c.ackCount++
	delay := time.Duration(c.ackCount%7) * 500 * time.Millisecond
	late := c.delayAcks && c.ackCount%3 == 0
	c.mu.Unlock()
	if !late {
		return c.groups.Apply(ctx, group, cmd)
	}
	time.AfterFunc(delay, func() {
		if _, err := c.groups.Apply(c.t.Context(), group, cmd); err != nil {
			c.t.Error(err)
		}
	})
	return nil, context.DeadlineExceeded
}

// testNode runs a Runner and implements its Groups and Receiver.
type testNode struct {
	w      *testCluster
	n      int
	runner *Runner
	jobs   *jobs.Runner
	cancel context.CancelFunc
	done   chan struct{}
}

// Term implements Groups.
func (n *testNode) Term(uint32) uint64 {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if n.w.leader != n.n {
		return 0
	}
	return n.w.term
}

// Groups and IsLeader implement jobs.Groups.
func (n *testNode) Groups() uint32             { return groupCount }
func (n *testNode) IsLeader(group uint32) bool { return n.Term(group) != 0 }

// Deliver implements Receiver.
func (n *testNode) Deliver(ctx context.Context, target string, events []*metapb.Event) (int, error) {
	w := n.w
	if target == w.hungTarget {
		time.Sleep(time.Minute) // a real sender's timeout
		return 0, context.DeadlineExceeded
	}
	for i, e := range events {
		time.Sleep(time.Millisecond) // network latency
		if IsBulk(e) {
			_ = wait.Sleep(ctx, w.bulkTime) // ctx is checked below
		}
		if ctx.Err() != nil {
			return i, ctx.Err()
		}
		w.mu.Lock()
		if w.gone[target] != "" {
			w.mu.Unlock()
			return i, ErrNoTarget
		}
		if e.Key == w.rejectedKey {
			w.mu.Unlock()
			return i, ErrBucketRejected
		}
		if err := w.fails(); err != nil {
			w.mu.Unlock()
			return i, err
		}
		number := int(e.Size % minBulkBytes)
		if number > w.sequence[e.Key]+1 {
			w.missed = append(w.missed, fmt.Sprintf("%s: %d after %d", e.Key, number, w.sequence[e.Key]))
		}
		w.sequence[e.Key] = max(w.sequence[e.Key], number)
		w.arrived[fmt.Sprint(e.Key, " ", number)]++
		w.mu.Unlock()
	}
	return len(events), nil
}

func newTestCluster(t *testing.T, nodes int) *testCluster {
	w := &testCluster{groups: metatest.New(groupCount), t: t, term: 1, sequence: map[string]int{}, arrived: map[string]int{}, sent: map[string]int{}, gone: map[string]string{}, targets: []string{"hook"}}
	w.fails = func() error { return nil }
	w.level.Store(uint32(release.RetainedEvents))
	w.OnEvents(func(group uint32, events []fsm.EventRecord) {
		w.mu.Lock()
		leader := w.nodes[w.leader]
		w.mu.Unlock()
		leader.runner.NotifyApplied(group, events)
	})
	for i := range nodes {
		w.nodes = append(w.nodes, &testNode{w: w, n: i})
		w.start(i)
	}
	return w
}

func (c *testCluster) start(i int) {
	n := c.nodes[i]
	var ctx context.Context
	ctx, n.cancel = context.WithCancel(c.t.Context())
	r, err := New(Config{Metadata: c, Groups: n, Receiver: n, Level: func() release.Level { return release.Level(c.level.Load()) }})
	if err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	n.runner, n.jobs, n.done = r, jobs.New(n, slog.New(slog.DiscardHandler)), make(chan struct{})
	c.mu.Unlock()
	go func() { defer close(n.done); n.jobs.Run(ctx, r.Job()) }()
}

// stop stops node i and waits for it to exit.
func (c *testCluster) stop(i int) {
	c.nodes[i].cancel()
	<-c.nodes[i].done
}

// setLeader makes node i the leader of all groups in a new term.
func (c *testCluster) setLeader(i int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader, c.term = i, c.term+1
}

func bucketID(n int) []byte { return append(make([]byte, 15), byte(n)) }

// put writes a new version of an object. The size carries the event's sequence number.
func (c *testCluster) put(key int, keep uint32) {
	name := fmt.Sprint("key", key)
	c.sent[name]++
	version := fmt.Appendf(nil, "%08d%08d", key, c.sent[name])
	event, size := "put", uint64(c.sent[name])
	if c.bulk {
		event, size = ReplicaEvent+"Put", size+minBulkBytes
	}
	var to []*metapb.Subscriber
	for _, target := range c.targets {
		to = append(to, &metapb.Subscriber{Target: target, Name: event})
	}
	_, err := c.Apply(c.t.Context(), uint32(key%groupCount)+1, &metapb.Command{NowMs: time.Now().UnixMilli(), Bucket: bucketID(key % 2), Key: name,
		Outgoing: &metapb.Outgoing{Keep: keep, KeepAll: MaxEventsPerGroup, Subscribers: to},
		Op:       &metapb.Command_PutVersion{PutVersion: &metapb.PutVersion{Manifest: &metapb.Manifest{VersionId: version, Size: size}}}})
	if err != nil {
		c.t.Fatal(err)
	}
}

// outboxes returns the stored outboxes and target states of all groups.
func (c *testCluster) outboxes() (all []*metapb.Outbox, states []*metapb.TargetState) {
	for g := range uint32(groupCount) {
		a, err := c.Query(c.t.Context(), g+1, &metapb.Query{Op: &metapb.Query_ListOutboxes{ListOutboxes: &metapb.ListOutboxes{}}})
		if err != nil {
			c.t.Fatal(err)
		}
		all, states = append(all, a.Outboxes...), append(states, a.Targets...)
	}
	return all, states
}

// deliveryCount returns how many times the given event of key0 was delivered.
func (c *testCluster) deliveryCount(number int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.arrived[fmt.Sprint("key0 ", number)]
}

// checkAllDelivered verifies that every event was delivered, in order for each key.
func (c *testCluster) checkAllDelivered() {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	total, again := 0, 0
	for key, n := range c.sent {
		for i := 1; i <= n; i++ {
			times := c.arrived[fmt.Sprint(key, " ", i)]
			if times == 0 {
				c.t.Errorf("event %d of %s has not arrived", i, key)
			}
			total, again = total+1, again+max(0, times-1)
		}
	}
	if len(c.missed) > 0 {
		c.t.Errorf("%d events overtook others, for example %s", len(c.missed), c.missed[0])
	}
	c.t.Logf("%d events, %d arrived more than once", total, again)
}

// TestDeliverySurvivesRandomFailures checks completeness and ordering while the target fails,
// leadership changes and nodes restart. Every other seed includes large objects. The later seeds
// also have late acknowledgments, and leaders with an outdated protocol level.
func TestDeliverySurvivesRandomFailures(t *testing.T) {
	slowtest.Integration(t)
	for seed := range uint64(16) {
		if testing.Short() && seed%3 != 0 {
			continue
		}
		synctest.Test(t, func(t *testing.T) {
			random, chance := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))
			w := newTestCluster(t, 3)
			w.mu.Lock()
			w.fails = func() error {
				if chance.IntN(40) == 0 {
					return errors.New("no")
				}
				return nil
			}
			w.delayAcks = seed >= 8
			w.mu.Unlock()
			w.bulkTime = 300 * time.Millisecond
			for range 3000 {
				w.bulk = seed%2 == 1 && random.IntN(30) == 0
				w.put(random.IntN(10), MaxEventsPerOutbox)
				switch random.IntN(150) {
				case 0:
					w.setLeader(random.IntN(3))
					if seed >= 12 {
						w.level.Store(uint32(release.RetainedEvents) - random.Uint32N(2))
					}
				case 1:
					i := random.IntN(3)
					w.stop(i)
					w.start(i)
				case 2:
					time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
				}
			}
			time.Sleep(time.Hour)
			w.checkAllDelivered()
			if all, _ := w.outboxes(); len(all) > 0 {
				t.Errorf("seed %d: %d outboxes are left, one is %v", seed, len(all), all[0])
			}
			for i := range w.nodes {
				w.stop(i)
			}
		})
	}
}

// TestFullOutboxDropsOldestEvents checks that a long outage of the target drops the oldest events
// and counts them.
func TestFullOutboxDropsOldestEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		away := errors.New("connection refused")
		w.mu.Lock()
		w.fails = func() error { return away }
		w.mu.Unlock()
		time.Sleep(2 * leaderPollInterval) // wait for delivery to start
		for range 50 {
			w.put(0, 10)
		}
		time.Sleep(time.Minute)
		c := w.nodes[0].runner.Stats()["hook"]
		if c.Backlog != 10 || c.Dropped != 40 || c.Failed == 0 || c.Delivered != 0 || c.Behind < time.Minute {
			t.Errorf("%+v", c)
		}
		_, states := w.outboxes()
		if len(states) != 1 || states[0].Error != away.Error() || states[0].SuccessMs != 0 {
			t.Errorf("the group knows %v", states)
		}
		w.mu.Lock()
		away = nil
		w.mu.Unlock()
		time.Sleep(time.Minute)
		if w.deliveryCount(50) == 0 || w.deliveryCount(41) == 0 || w.deliveryCount(40) != 0 {
			t.Errorf("the newest event arrived %d times, the oldest that was kept %d times, the newest that was dropped %d times", w.deliveryCount(50), w.deliveryCount(41), w.deliveryCount(40))
		}
		if all, states := w.outboxes(); len(all) != 1 || all[0].Dropped != 40 || all[0].First != all[0].Next || states[0].SuccessMs == 0 {
			t.Errorf("%v, %v", all, states)
		}
		w.stop(0)
		time.Sleep(dropCountRetention)
		w.start(0)
		time.Sleep(time.Minute)
		if all, _ := w.outboxes(); len(all) != 0 {
			t.Errorf("%v was not deleted", all)
		}
		w.stop(0)
	})
}

func TestEventsForRemovedTargetAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		for range 5 {
			w.put(0, MaxEventsPerOutbox)
		}
		time.Sleep(100 * time.Millisecond)
		w.mu.Lock()
		w.gone["hook"] = "removed"
		w.mu.Unlock()
		for range 300 {
			w.put(0, MaxEventsPerOutbox)
		}
		time.Sleep(time.Minute)
		c := w.nodes[0].runner.Stats()["hook"]
		all, _ := w.outboxes()
		if c.Dropped != 300 || c.Delivered != 5 || len(all) != 1 || all[0].Dropped != 300 || all[0].First != all[0].Next {
			t.Errorf("%+v, %v", c, all)
		}
		w.stop(0)
	})
}

// TestRejectedBucketDoesNotBlockOthers also checks that the rejected bucket's events are delivered
// once the target accepts them.
func TestRejectedBucketDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		w.rejectedKey = "key0"
		for range 50 {
			w.put(0, MaxEventsPerOutbox)
		}
		time.Sleep(time.Minute)
		for range 50 {
			w.put(0, MaxEventsPerOutbox)
			w.put(groupCount, MaxEventsPerOutbox) // same group, different bucket
			time.Sleep(10 * time.Millisecond)
		}
		w.mu.Lock()
		if n := w.sequence[fmt.Sprint("key", groupCount)]; n < 49 || w.sequence["key0"] > 0 {
			t.Errorf("%d events of the other bucket have arrived, and %d of the refused one", n, w.sequence["key0"])
		}
		w.rejectedKey = ""
		w.mu.Unlock()
		time.Sleep(time.Minute)
		w.checkAllDelivered()
		w.stop(0)
	})
}
