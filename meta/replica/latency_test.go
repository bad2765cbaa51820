package replica_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/metapb"
)

// setLatency sets the extra delay for all later messages.
func (s *sim) setLatency(latency func(from, to int) time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.extraLatency = latency
}

// startReads reads from all groups until stop is called. Latency is only measured during reads.
func (s *sim) startReads() (stop func()) {
	done, c := make(chan struct{}), s.client()
	var reading sync.WaitGroup
	for g := range s.cfg.Groups + 1 {
		reading.Go(func() {
			for {
				if _, err := c.Query(s.t.Context(), g, &metapb.Query{Key: "k"}); err != nil && s.t.Context().Err() == nil {
					s.t.Error(err)
				}
				select {
				case <-done:
					return
				case <-s.t.Context().Done():
					return
				case <-time.After(200 * time.Millisecond):
				}
			}
		})
	}
	return func() { close(done); reading.Wait() }
}

// leaderCounts returns the number of groups that each host leads.
func (s *sim) leaderCounts() []int {
	n := make([]int, len(s.hosts))
	for g := range s.cfg.Groups + 1 {
		n[s.waitForLeader(g)]++
	}
	return n
}

// A node leads no groups while it is slow, and regains its share afterward.
func TestSlowNodeLosesLeadership(t *testing.T) {
	slowtest.Integration(t)
	for _, hosts := range []int{3, 6} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, hosts, min(hosts, 5), 7)
			stop := s.startReads()
			time.Sleep(10 * time.Second)
			slow := s.waitForLeader(1)
			s.setLatency(func(from, to int) time.Duration {
				if from == slow || to == slow {
					return 150 * time.Millisecond
				}
				return time.Millisecond
			})
			s.waitUntil("the slow node leads no groups", 5*time.Second, func() bool { return s.leaderCounts()[slow] == 0 })
			for range 80 {
				time.Sleep(time.Second)
				if n := s.leaderCounts(); n[slow] > 0 {
					t.Fatalf("groups came back to the slow node: %v", n)
				}
			}
			s.setLatency(nil)
			s.waitUntil("the node leads again", 3*time.Minute, func() bool { return s.leaderCounts()[slow] > 0 })
			for range 60 {
				time.Sleep(time.Second)
				if n := s.leaderCounts(); n[slow] == 0 {
					t.Fatalf("the node lost its groups although it is no longer slow: %v", n)
				}
			}
			stop()
		})
	}
}

// Leaders must not move if all links are slow, or if only the link between two nodes is slow.
func TestLeadersStayWithoutFasterAlternative(t *testing.T) {
	slowtest.Integration(t)
	if testing.Short() {
		t.Skip("long simulation; TestSlowNodeLosesLeadership covers the same concurrency")
	}
	for name, late := range map[string]func(from, to int) time.Duration{
		"all": func(int, int) time.Duration { return 100 * time.Millisecond },
		"two": func(from, to int) time.Duration {
			if from+to == 1 {
				return 150 * time.Millisecond
			}
			return time.Millisecond
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSim(t, 1, 5, 5, 7)
			stop := s.startReads()
			time.Sleep(90 * time.Second)
			before := make([]int, s.cfg.Groups+1)
			for g := range before {
				before[g] = s.waitForLeader(uint32(g))
			}
			s.setLatency(late)
			for range 60 {
				time.Sleep(time.Second)
				for g, was := range before {
					if now := s.waitForLeader(uint32(g)); now != was {
						t.Fatalf("%s: group %d went from %d to %d", name, g, was, now)
					}
				}
			}
			stop()
		})
	}
}
