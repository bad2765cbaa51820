package outbox

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/release"
	"holdfast/meta/fsm"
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

// storedEvents returns the number of events that the outboxes hold, and the number that they dropped.
func (c *testCluster) storedEvents() (stored, dropped uint64) {
	all, _ := c.outboxes()
	for _, box := range all {
		stored, dropped = stored+box.Len(), dropped+box.Dropped
	}
	return stored, dropped
}

// Delivered events must not fill the outbox, which would pause the bucket's scan and cause an overflow.
func TestDeliveredEventsLeaveOutboxBeforeLargeObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 1000
		w := startBulkTransfer(t, 2)
		w.put(0, capacity)
		for round := range 6 {
			for range capacity / 2 {
				w.put(otherKey, capacity)
			}
			time.Sleep(time.Minute)
			if stored, dropped := w.storedEvents(); stored != 2 || dropped != 0 {
				t.Errorf("round %d: the outbox holds %d events and has dropped %d, want 2 and 0", round, stored, dropped)
			}
			if c := w.nodes[round%2].runner.Stats()["hook"]; c.Backlog != 2 {
				t.Errorf("round %d: %+v", round, c)
			}
			w.stop(round % 2)
			w.start(round % 2)
			w.setLeader(1 - round%2)
		}
		// The last leader has not learned the protocol level yet, but must not remove retained events.
		w.level.Store(uint32(release.RetainedEvents - 1))
		w.put(otherKey, capacity)
		time.Sleep(time.Minute)
		if stored, _ := w.storedEvents(); stored != 3 {
			t.Errorf("the outbox holds %d events, want 3", stored)
		}
		time.Sleep(2 * time.Hour)
		w.checkAllDelivered()
		if all, _ := w.outboxes(); len(all) > 0 || w.arrived["key6 1"] != 1 {
			t.Errorf("%v is left, and an acknowledged event arrived %d times", all, w.arrived["key6 1"])
		}
		w.stop(0)
		w.stop(1)
	})
}

func TestRetainedEventsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startBulkTransfer(t, 2)
		for range fsm.MaxRetainedEvents + 9 {
			w.put(otherKey, MaxEventsPerOutbox)
			w.put(0, MaxEventsPerOutbox)
		}
		time.Sleep(time.Minute)
		if all, _ := w.outboxes(); len(all) != 1 || len(all[0].Retained) != fsm.MaxRetainedEvents || all[0].Next-all[0].First != 19 {
			t.Errorf("want the maximum of retained events and 19 more, got %v", all)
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

// Below the level for retained events, a large object can make its outbox overflow. The outbox must not
// stay full after it has dropped the event of the running transfer.
func TestDroppedBulkEventReleasesOutbox(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity, events = 100, 600
		w := startBulkTransfer(t, 1)
		w.level.Store(uint32(release.RetainedEvents - 1))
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
