package replica_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/meta/client"
)

// All leaderships move to other hosts before the host stops.
func TestResignAvoidsElectionTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 3, 5, 5, 4)
		c, err := client.New(client.Config{Host: simRouter{s}, Timeout: 30 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		write := func() (slowest time.Duration) {
			for g := range uint32(5) {
				start := time.Now()
				if _, err := c.Apply(t.Context(), g, putCommand("k", "v")); err != nil {
					t.Fatal(err)
				}
				slowest = max(slowest, time.Since(start))
			}
			return slowest
		}
		write()
		time.Sleep(2 * time.Second)
		for i := range s.hosts {
			h, led := s.host(i), 0
			for g := range uint32(5) {
				if h.IsLeader(g) {
					led++
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			h.Resign(ctx)
			if err := ctx.Err(); err != nil {
				t.Errorf("host %d did not transfer its %d leaderships", i, led)
			}
			cancel()
			s.crash(i)
			if took := write(); took > 300*time.Millisecond {
				t.Errorf("host %d led %d groups, and a write took %v after it resigned and stopped", i, led, took)
			}
			s.start(i)
			time.Sleep(2 * time.Second)
		}
		s.healAndVerify()
	})
}
