package outbox

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestHungTargetDoesNotBlockOthers checks that a second target of the same buckets receives all
// events within seconds.
func TestHungTargetDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		w.hungTarget, w.targets = "away", []string{"away", "hook"}
		time.Sleep(2 * leaderPollInterval) // wait for delivery to start
		for n := range 60 {
			w.put(n%6, MaxEventsPerOutbox)
		}
		time.Sleep(5 * time.Second)
		w.checkAllDelivered()
		if c := w.nodes[0].runner.Stats(); c["away"].Backlog != 60 || c["away"].Delivered != 0 || c["hook"].Backlog != 0 {
			t.Errorf("%+v", c)
		}
		w.stop(0)
	})
}

// TestGracefulStopCausesNoDuplicates checks that restarting a node, as in an upgrade, does not
// redeliver events.
func TestGracefulStopCausesNoDuplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 2)
		time.Sleep(2 * leaderPollInterval) // wait for delivery to start
		for n := range 60 {
			w.put(n%6, MaxEventsPerOutbox)
		}
		time.Sleep(100 * time.Millisecond) // the events are delivered, but most are not acknowledged yet
		w.stop(0)
		w.setLeader(1)
		time.Sleep(time.Minute)
		w.checkAllDelivered()
		for event, times := range w.arrived {
			if times != 1 {
				t.Errorf("event %s has arrived %d times", event, times)
			}
		}
		w.stop(1)
	})
}

// TestSendInKeyOrder injects random failures. Every event reported as delivered must have been
// sent, and each key's events must stay in order.
func TestSendInKeyOrder(t *testing.T) {
	const events, keys, rows = 60, 7, 4
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			fails, takes := map[int]error{}, make([]time.Duration, events)
			for range seed % 4 {
				n := random.IntN(events)
				fails[n] = fmt.Errorf("event %d is refused", n)
			}
			for i := range takes {
				takes[i] = time.Duration(1+random.IntN(1000)) * time.Millisecond
			}
			var mu sync.Mutex
			sent, last, began := map[int]bool{}, map[int]int{}, time.Now()
			first, err := SendInKeyOrder(t.Context(), events, rows, func(i int) string { return fmt.Sprint("key", i%keys) }, func(i int) error {
				time.Sleep(takes[i])
				mu.Lock()
				defer mu.Unlock()
				if before, any := last[i%keys]; any && before != i-keys || !any && i >= keys {
					t.Errorf("seed %d: event %d came after %d", seed, i, before)
				}
				last[i%keys], sent[i] = i, fails[i] == nil
				return fails[i]
			})
			for i := range first {
				if !sent[i] {
					t.Errorf("seed %d: event %d counts as arrived", seed, i)
				}
			}
			if first < events && (err == nil || !errors.Is(err, fails[first])) || first == events && (err != nil || len(fails) > 0) {
				t.Errorf("seed %d: %d have arrived, %v", seed, first, err)
			}
			total := time.Duration(0)
			for _, d := range takes {
				total += d
			}
			if took := time.Since(began); took > total*3/4 {
				t.Errorf("seed %d: it took %s, and one after the other %s", seed, took, total)
			}
		})
	}
}
