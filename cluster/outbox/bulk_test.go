package outbox

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/proto/metapb"
)

// otherKey shares its group and bucket, and therefore its outbox, with key 0.
const otherKey = 2 * groupCount

// startBulkTransfer returns a cluster that has started to deliver a large version of key 0, which
// takes an hour.
func startBulkTransfer(t *testing.T, nodes int) *testCluster {
	w := newTestCluster(t, nodes)
	w.bulkTime = time.Hour
	time.Sleep(2 * leaderPollInterval) // wait for delivery to start
	w.bulk = true
	w.put(0, MaxEventsPerOutbox)
	w.bulk = false
	return w
}

func (c *testCluster) deliveredOf(key string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sequence[key]
}

// The large object also survives a change of the leader, although later events were delivered.
func TestLargeObjectDelaysOnlyItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBulkTransfer(t, 2)
		w.put(0, MaxEventsPerOutbox)
		for range 3 * maxEventsPerPage {
			w.put(otherKey, MaxEventsPerOutbox)
		}
		time.Sleep(time.Minute)
		if own, other := w.deliveredOf("key0"), w.deliveredOf("key6"); own != 0 || other != 3*maxEventsPerPage {
			t.Errorf("delivered %d events of the large object's key and %d of the other key", own, other)
		}
		if c := w.nodes[0].runner.Stats()["hook"]; c.Backlog != 2 || c.Behind < time.Minute {
			t.Errorf("%+v", c)
		}
		w.stop(0)
		w.setLeader(1)
		time.Sleep(2 * time.Hour)
		w.checkAllDelivered()
		if all, _ := w.outboxes(); len(all) > 0 {
			t.Errorf("%v is left", all)
		}
		w.stop(1)
	})
}

func TestLanesHoldLimitedEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBulkTransfer(t, 1)
		for range 2 * maxDeferredPerOutbox {
			w.put(0, MaxEventsPerOutbox)
		}
		time.Sleep(time.Minute)
		r := w.nodes[0].runner
		r.mu.RLock()
		g := r.groups[1]
		r.mu.RUnlock()
		g.mu.Lock()
		if g.deferred < maxDeferredPerOutbox || g.deferred > maxDeferredPerOutbox+maxEventsPerPage {
			t.Errorf("the lanes hold %d events", g.deferred)
		}
		g.mu.Unlock()
		time.Sleep(2 * time.Hour)
		w.checkAllDelivered()
		w.stop(0)
	})
}

// An outbox that has dropped the event of a running transfer must not stay full because of it.
func TestDroppedBulkEventReleasesOutbox(t *testing.T) {
	box := &outboxState{next: MaxEventsPerOutbox + 1, tail: MaxEventsPerOutbox + 1}
	box.lanes = map[string]*lane{"k": {events: []*metapb.Event{{Position: 1}}}}
	if got := box.ackLimit(); got != 1 {
		t.Errorf("a full outbox is acknowledged up to %d, want 1", got)
	}
	box.tail++
	if got := box.ackLimit(); got != box.next {
		t.Errorf("after the drop, the outbox is acknowledged up to %d, want %d", got, box.next)
	}
}

func TestBulkEventForRemovedTargetCountsAsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBulkTransfer(t, 1)
		w.mu.Lock()
		w.gone["hook"] = "removed"
		w.mu.Unlock()
		time.Sleep(2 * time.Hour)
		all, _ := w.outboxes()
		if c := w.nodes[0].runner.Stats()["hook"]; c.Dropped != 1 || c.Backlog != 0 || len(all) != 1 || all[0].Dropped != 1 || all[0].First != all[0].Next {
			t.Errorf("%+v, %v", c, all)
		}
		w.stop(0)
	})
}

// An outbox has less capacity than MaxEventsPerOutbox if its group has many outboxes.
func TestDroppedBulkEventReleasesSmallOutbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity, events = 100, 600
		w := startBulkTransfer(t, 1)
		defer w.stop(0)
		time.Sleep(time.Second / 2) // write between acknowledgments, so that their order is fixed
		for n := 1; n <= events; n++ {
			w.put(otherKey, capacity)
			time.Sleep(time.Second)
			if n == capacity-1 {
				if all, _ := w.outboxes(); len(all) != 1 || all[0].Next-all[0].First != capacity {
					t.Errorf("the undelivered event was acknowledged: %v", all)
				}
			}
		}
		time.Sleep(time.Minute)
		if all, _ := w.outboxes(); len(all) != 1 || all[0].Dropped != 1 || all[0].First != all[0].Next {
			t.Errorf("want an empty outbox that has dropped one event, got %v", all)
		}
		// A later event for the same key is still stored, so it must not be acknowledged.
		w.put(0, capacity)
		w.put(otherKey, capacity)
		time.Sleep(time.Minute)
		if all, _ := w.outboxes(); len(all) != 1 || all[0].Next-all[0].First != 2 {
			t.Errorf("want an outbox with two events, got %v", all)
		}
		time.Sleep(2 * time.Hour)
		w.checkAllDelivered()
	})
}
