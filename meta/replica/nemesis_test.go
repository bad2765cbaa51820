package replica_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/slowtest"
)

var (
	seeds = flag.Int("seeds", 8, "number of simulations to run")
	seed0 = flag.Uint64("seed", 1, "seed of the first simulation")
)

// scaleForShort returns a quarter of n in short mode, and n otherwise. Short mode is used with the
// race detector, which is ten times slower.
func scaleForShort(n int) int {
	if testing.Short() {
		return (n + 3) / 4
	}
	return n
}

// skipIfShort skips, in short mode, a test that moves a lot of data with little concurrency.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipping data-heavy test in short mode")
	}
}

// isolate partitions a host from all others.
func (s *sim) isolate(i int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for j := range s.hosts {
		s.cut[[2]int{i, j}], s.cut[[2]int{j, i}] = true, true
	}
}

// reconnect heals all partitions.
func (s *sim) reconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.cut)
}

// injectRandomFault injects a random fault, or clears all network faults.
func (s *sim) injectRandomFault() {
	n := len(s.hosts)
	i := s.intN(n)
	switch s.intN(13) {
	case 0: // isolate one host
		s.isolate(i)
	case 1: // one-way partition
		in := s.intN(2) == 0
		s.mu.Lock()
		for j := range n {
			if in {
				s.cut[[2]int{j, i}] = true
			} else {
				s.cut[[2]int{i, j}] = true
			}
		}
		s.mu.Unlock()
	case 2: // split the cluster in half
		s.mu.Lock()
		for a := range n {
			for b := range n {
				s.cut[[2]int{a, b}] = (a+i)%n*2 < n != ((b+i)%n*2 < n)
			}
		}
		s.mu.Unlock()
	case 3:
		s.mu.Lock()
		s.loss = 0.2
		s.mu.Unlock()
	case 4:
		s.mu.Lock()
		s.delay = 300 * time.Millisecond
		s.mu.Unlock()
	case 5: // power loss on one host
		s.crash(i)
		time.Sleep(s.randDuration(3 * time.Second))
		if s.host(i) == nil {
			s.start(i)
		}
	case 6: // power loss on all hosts
		for j := range n {
			s.crash(j)
		}
		time.Sleep(s.randDuration(time.Second))
		for j := range n {
			s.start(j)
		}
	case 7: // hang one disk, possibly for longer than the stall timeout
		end := time.Now().Add(s.randDuration(10 * time.Second))
		s.mu.Lock()
		if !slices.ContainsFunc(s.hangs, time.Now().Before) { // at most one at a time, so that a quorum remains
			s.hangs[i] = end
		}
		s.mu.Unlock()
	default:
		s.mu.Lock()
		s.cut, s.loss, s.delay = map[[2]int]bool{}, 0, 0
		s.mu.Unlock()
	}
}

// runWorkload runs workers for duration d while it injects faults, and returns their history.
func (s *sim) runWorkload(d time.Duration, workers int, fault func()) *opHistory {
	ctx, cancel := context.WithTimeout(s.t.Context(), d)
	defer cancel()
	h := &opHistory{}
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() { s.runWorker(ctx, w, h) })
	}
	for ctx.Err() == nil {
		time.Sleep(s.randDuration(1500 * time.Millisecond))
		fault()
	}
	s.healAndVerify()
	wg.Wait()
	return h
}

// This test injects power losses, partitions, and lost, delayed and duplicated messages. Logs are
// truncated, so followers also need snapshots.
func TestLinearizableUnderRandomFaults(t *testing.T) {
	slowtest.Integration(t)
	for n := range scaleForShort(*seeds) {
		seed := *seed0 + uint64(n)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSim(t, seed, 3+2*int(seed%2), 3+2*int(seed%2), 2)
				h := s.runWorkload(20*time.Second, 5, s.injectRandomFault)
				h.checkLinearizable(t)
				s.close()
				t.Logf("%d operations, %d of unknown outcome", len(h.ops), h.unknown)
				if len(h.ops) < 100 {
					t.Errorf("only %d operations succeeded: nothing was tested", len(h.ops))
				}
			})
		})
	}
}

// moveRandomReplica tries to move a random replica to a random drive.
func (s *sim) moveRandomReplica() {
	ctx, cancel := context.WithTimeout(s.t.Context(), 4*time.Second)
	defer cancel()
	group := uint32(s.intN(int(s.cfg.Groups) + 1))
	for i := range s.hosts {
		h := s.host(i)
		if h == nil {
			continue
		}
		st := h.Status(ctx)
		if len(st.Groups) == 0 || st.Groups[group].Leader.IsZero() {
			continue
		}
		members := st.Groups[group].Members
		from := members[s.intN(len(members))].Drive
		to := s.drives[s.intN(len(s.drives))].ID
		if err := h.MoveReplica(ctx, group, from, to); err == nil {
			s.mu.Lock()
			s.moved++
			s.mu.Unlock()
		}
		return
	}
}

// This test moves the three replicas of each group among five drives while it injects faults.
func TestLinearizableUnderMovesAndFaults(t *testing.T) {
	slowtest.Integration(t)
	for n := range scaleForShort(*seeds) {
		seed := *seed0 + uint64(n)
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSim(t, seed, 5, 3, 1)
				h := s.runWorkload(20*time.Second, 4, func() {
					if s.intN(2) == 0 {
						s.injectRandomFault()
					} else {
						s.moveRandomReplica()
					}
				})
				h.checkLinearizable(t)
				t.Logf("%d operations, %d of unknown outcome, %d moves", len(h.ops), h.unknown, s.moved)
				s.close()
			})
		})
	}
}
