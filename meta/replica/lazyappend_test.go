package replica_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/meta/client"
)

// Two of the five replicas receive entries lazily, in batches. If one or both eager followers stop
// responding, writes are delayed only until the leader falls back to the lazy ones.
func TestWritesAreSentEagerlyOnlyToQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1, 5, 5, 1)
		c, err := client.New(client.Config{Host: simRouter{s}, Timeout: 30 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		write := func(n int) (slowest time.Duration) {
			for i := range n {
				start := time.Now()
				if _, err := c.Apply(t.Context(), 1, putCommand(fmt.Sprint(i), "v")); err != nil {
					t.Fatal(err)
				}
				slowest = max(slowest, time.Since(start))
			}
			return slowest
		}
		write(5)
		time.Sleep(3 * time.Second) // wait until the leader considers every follower active
		clear(s.entryBatches)
		const writes = 60
		if took := write(writes); took > 50*time.Millisecond {
			t.Errorf("a write took %v", took)
		}
		s.waitEqual(1)
		sorted := slices.Sorted(slices.Values(s.entryBatches))
		if sorted[0] != 0 || sorted[2] > writes/5 || sorted[3] < writes*9/10 {
			t.Fatalf("batches sent per replica: %v; want none for the leader, few for two followers, and one per write for the other two", sorted)
		}

		leader, silent := slices.Index(s.entryBatches, sorted[0]), 0
		for prompt, took := range slices.Clone(s.entryBatches) {
			if took < sorted[3] {
				continue
			}
			silent++
			s.mu.Lock()
			s.cut[[2]int{leader, prompt}], s.cut[[2]int{prompt, leader}] = true, true
			s.mu.Unlock()
			if took := write(20); took > 100*time.Millisecond {
				t.Errorf("a write took %v with %d unresponsive eager followers", took, silent)
			}
		}
		if took := write(20); took > 50*time.Millisecond {
			t.Errorf("a write took %v after the leader detected the unresponsive followers", took)
		}
		s.healAndVerify()
	})
}

// Followers apply entries in batches, but still within about one heartbeat interval.
func TestFollowersApplyManyEntriesInOneTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 2, 3, 3, 1)
		s.putKeys(1, 5)
		time.Sleep(3 * time.Second)
		version := func(i int) uint64 {
			txn := s.drives[i].KV.Begin(false)
			defer txn.Discard()
			return txn.Version()
		}
		before := []uint64{version(0), version(1), version(2)}
		const writes = 100
		start := time.Now()
		s.putKeys(1, writes)
		time.Sleep(time.Second)
		beats := uint64(time.Since(start)/(500*time.Millisecond)) + 1
		lead := s.waitForLeader(1)
		for i := range s.hosts {
			took := version(i) - before[i]
			if i == lead && took < writes || i != lead && (took == 0 || took > beats) {
				t.Errorf("host %d, led from %d, applied %d commands in %d transactions within %d heartbeats", i, lead, writes, took, beats)
			}
		}
		s.waitEqual(1)
		s.close()
	})
}

// Heartbeat responses are sent together with heartbeats, regardless of the number of groups.
func TestIdleHostsSendTwoBatchesPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 3, 3, 3, 6)
		for g := range uint32(6) {
			s.putKeys(g, 1)
		}
		time.Sleep(5 * time.Second)
		s.sends.Store(0)
		time.Sleep(10 * time.Second)
		if sent, most := s.sends.Load(), int64(3*2*10*2); sent > most {
			t.Errorf("3 hosts sent %d batches in 10 s, want at most %d", sent, most)
		}
		s.healAndVerify()
	})
}
