package replica_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/metapb"
)

// transferCounter is a log handler that counts leadership transfers.
type transferCounter struct {
	slog.Handler
	count *atomic.Int64
}

func (c transferCounter) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == "transferring leadership" {
		c.count.Add(1)
	}
	return c.Handler.Handle(ctx, r)
}

// starvedSim is a cluster under load whose hosts can be short of CPU. A host's delay applies to its
// messages, and optionally to its log writes.
type starvedSim struct {
	*sim
	delays    [starvedHosts]atomic.Int64
	transfers atomic.Int64
}

const starvedHosts, starvedGroups = 4, 8

func newStarvedSim(t *testing.T, delayWrites bool) *starvedSim {
	s := &starvedSim{}
	delay := func(host int) time.Duration { return time.Duration(s.delays[host].Load()) }
	s.sim = newCustomSim(t, 1, starvedHosts, 1, 3, starvedGroups-1, func(sim *sim) {
		sim.cfg.Logger = slog.New(transferCounter{sim.leaders, &s.transfers})
		sim.extraLatency = func(from, to int) time.Duration { return (delay(from) + delay(to)) / 2 }
		for host, d := range sim.drives {
			if delayWrites {
				d.Disk.SyncTime = func() time.Duration { return time.Millisecond + 2*delay(host) }
			}
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	var load sync.WaitGroup
	t.Cleanup(func() { cancel(); load.Wait() })
	c := s.client()
	for group := range uint32(starvedGroups) {
		load.Go(func() {
			for ctx.Err() == nil { // only the transfers matter, not the results
				_, _ = c.Apply(ctx, group, putCommand("k", "v"))
				_, _ = c.Query(ctx, group, &metapb.Query{Key: "k"})
				time.Sleep(400 * time.Millisecond)
			}
		})
	}
	return s
}

// starve gives each host a delay that changes every few seconds, and returns the number of
// leadership transfers during the period.
func (s *starvedSim) starve(period time.Duration) int64 {
	before := s.transfers.Load()
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(s.randDuration(1500 * time.Millisecond)) {
		delay := s.randDuration(20 * time.Millisecond)
		if s.intN(3) == 0 {
			delay = s.randDuration(300 * time.Millisecond)
		}
		s.delays[s.intN(starvedHosts)].Store(int64(delay))
	}
	return s.transfers.Load() - before
}

// At any moment one host is the slowest, but none is better than the others for long. A host that
// then stays slow must still lose its groups.
func TestTransfersBackOffWhenAllNodesAreShortOfCPU(t *testing.T) {
	slowtest.Integration(t)
	if testing.Short() {
		t.Skip("long simulation; TestSlowNodeLosesLeadership covers the same concurrency")
	}
	for _, delayWrites := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := newStarvedSim(t, delayWrites)
			early, late := s.starve(2*time.Minute), s.starve(6*time.Minute)
			t.Logf("delayWrites=%t: %d transfers in 2 minutes, %d in the next 6", delayWrites, early, late)
			if late > 3*starvedGroups { // typically 8, or 55 without the backoff
				t.Errorf("delayWrites=%t: %d transfers of %d groups in 6 minutes", delayWrites, late, starvedGroups)
			}

			for host := range s.delays {
				s.delays[host].Store(0)
			}
			time.Sleep(70 * time.Second) // the preferred leaders return, but the backoff remains
			slow := s.waitForLeader(1)
			s.delays[slow].Store(int64(200 * time.Millisecond))
			// At the highest backoff level, confirming that a node is slow takes 64 s, and one fast or
			// missing measurement restarts that period.
			s.waitUntil("the slow node leads no groups", 8*time.Minute, func() bool { return s.leaderCounts()[slow] == 0 })
		})
	}
}
