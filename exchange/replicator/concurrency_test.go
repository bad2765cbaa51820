package replicator

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cluster/jobs"
	"holdfast/exchange/client"
	"holdfast/internal/testsupport/jobstest"
	"holdfast/proto/metapb"
)

// simulatedLink has a fixed round trip time. Transfers beyond its capacity wait in a queue, and
// transfers beyond failAbove fail.
type simulatedLink struct {
	roundTrip           time.Duration
	capacity, failAbove int

	mu                         sync.Mutex
	active, peak, sent, failed int
}

func (k *simulatedLink) transfer() (bool, error) {
	k.mu.Lock()
	k.active++
	k.peak = max(k.peak, k.active)
	active := k.active
	k.mu.Unlock()
	time.Sleep(k.roundTrip * time.Duration(max(active, k.capacity)) / time.Duration(k.capacity))
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.active--; k.failAbove > 0 && active > k.failAbove {
		k.failed++
		return false, client.ErrUnavailable
	}
	k.sent++
	return true, nil
}

// saturate sends events through l for 200 round trips, from more goroutines than l ever admits.
func (k *simulatedLink) saturate(t *testing.T, l *transferLimiter, size uint64) {
	ctx, cancel := context.WithTimeout(t.Context(), 200*k.roundTrip)
	defer cancel()
	var senders sync.WaitGroup
	for range maxConcurrency + 50 {
		senders.Go(func() {
			for ctx.Err() == nil {
				err := l.run(ctx, &metapb.Event{Name: eventPut, Size: size}, k.transfer)
				if err != nil && ctx.Err() == nil && !errors.Is(err, client.ErrUnavailable) {
					t.Error(err)
				}
			}
		})
	}
	senders.Wait()
	if l.active != 0 || len(l.waiting) != 0 {
		t.Errorf("%d active and %d waiting transfers are left", l.active, len(l.waiting))
	}
}

func TestConcurrencyAdaptsToLink(t *testing.T) {
	for _, c := range []struct {
		name                string
		capacity, failAbove int
		size                uint64
		minSent, maxPeak    int
	}{
		{name: "limited by latency", capacity: 10_000, minSent: 150 * maxConcurrency, maxPeak: maxConcurrency},
		{name: "limited by bandwidth", capacity: 40, minSent: 180 * 40, maxPeak: 160},
		{name: "overloaded destination", capacity: 10_000, failAbove: 20, minSent: 200 * minConcurrency, maxPeak: initialConcurrency},
		{name: "limited by memory", capacity: 10_000, size: 2 << 20, minSent: 150 * 64, maxPeak: 64},
		{name: "large objects", capacity: 10_000, size: 1 << 30, minSent: 150 * maxBulkTransfers, maxPeak: maxBulkTransfers},
	} {
		synctest.Test(t, func(t *testing.T) {
			k := &simulatedLink{roundTrip: 50 * time.Millisecond, capacity: c.capacity, failAbove: c.failAbove}
			k.saturate(t, newTransferLimiter(), c.size)
			if k.sent < c.minSent || k.peak > c.maxPeak || k.failed > k.sent/2 {
				t.Errorf("%s: %d sent, %d failed, up to %d concurrently", c.name, k.sent, k.failed, k.peak)
			}
		})
	}
}

// A link that has become slower is not congested, so the concurrency must grow again.
func TestConcurrencyRecoversFromLongerRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTransferLimiter()
		(&simulatedLink{roundTrip: time.Millisecond, capacity: 20}).saturate(t, l, 0)
		(&simulatedLink{roundTrip: 50 * time.Millisecond, capacity: 10_000}).saturate(t, l, 0)
		if l.limit != maxConcurrency {
			t.Errorf("the limit is %d, want %d", l.limit, maxConcurrency)
		}
	})
}

func TestWaitingTransferIsNotStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, runner := newTransferLimiter(), jobs.New(jobstest.Leader(func(uint32) bool { return false }), slog.New(slog.DiscardHandler))
		step := func(ctx context.Context) error {
			return l.run(ctx, &metapb.Event{Size: 1}, func() (bool, error) { <-ctx.Done(); return false, ctx.Err() })
		}
		l.memory.TryAcquire(transferBudget) // held by other groups
		go runner.Run(t.Context(), jobs.Job{Name: "events", Scope: jobs.Node, Interval: time.Second, Start: func(uint32) jobs.Task { return jobs.Task{Step: step} }})
		if time.Sleep(3 * time.Hour); runner.Statuses()[0].State == jobs.Stalled {
			t.Error("a waiting transfer is stalled")
		}
		l.memory.Release(transferBudget)
		if time.Sleep(3 * time.Hour); runner.Statuses()[0].State != jobs.Stalled {
			t.Error("a hung transfer is not stalled")
		}
	})
}
