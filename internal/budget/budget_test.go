package budget

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
)

func TestUsageStaysWithinLimit(t *testing.T) {
	const limit = 100
	b := New(Config{Bytes: limit, MaxWait: time.Minute})
	var held, most atomic.Int64
	var wg sync.WaitGroup
	for range 32 {
		wg.Go(func() {
			for range 200 {
				n := rand.Int64N(limit) + 1
				if err := b.Acquire(t.Context(), n); err != nil {
					t.Error(err)
					return
				}
				if now := held.Add(n); now > limit {
					most.Store(now)
				}
				held.Add(-n)
				b.Release(n)
			}
		})
	}
	wg.Wait()
	if most.Load() > 0 || b.InUse() != 0 {
		t.Errorf("%d bytes were held at once, and %d are left", most.Load(), b.InUse())
	}
}

// An Acquire that times out or is canceled must not leak any bytes.
func TestAcquireTimeoutAndCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		b := New(Config{Bytes: 10, MaxWait: 3500 * time.Millisecond, OnContention: func() { calls++ }})
		// An oversized request is granted when nothing is in use.
		if err := b.Acquire(t.Context(), 1000); err != nil {
			t.Fatal(err)
		}
		if err := b.Acquire(t.Context(), 1); !kind.Is(err, kind.Unavailable) || calls != 4 {
			t.Errorf("got %v after %d calls", err, calls)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := b.Acquire(ctx, 1); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v", err)
		}
		b.Release(1000)
		if err := b.Acquire(t.Context(), 10); err != nil || b.InUse() != 10 {
			t.Errorf("%d are in use: %v", b.InUse(), err)
		}
	})
}

// Small requests must not overtake a large one.
func TestServedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Config{Bytes: 10, MaxWait: time.Minute})
		_ = b.Acquire(t.Context(), 9)
		var order []int64
		for _, n := range []int64{10, 1} {
			go func() {
				if b.Acquire(t.Context(), n) == nil {
					order = append(order, n)
					b.Release(n)
				}
			}()
			synctest.Wait()
		}
		b.Release(9)
		synctest.Wait()
		if len(order) != 2 || order[0] != 10 {
			t.Errorf("served %v", order)
		}
	})
}

// A new request behind a congested queue is granted second, unless the old requests are about to
// time out.
func TestCongestionAlternatesWithNewest(t *testing.T) {
	for waited, want := range map[time.Duration][]int{
		time.Second:      {0, 1, 2, 3, 4},
		5 * time.Second:  {0, 4, 1, 3, 2},
		20 * time.Second: {0, 1, 2, 3, 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := New(Config{Bytes: 1, MaxWait: 30 * time.Second})
			_ = b.Acquire(t.Context(), 1)
			var order []int
			for i := range want {
				if i == len(want)-1 {
					time.Sleep(waited)
				}
				go func() {
					if b.Acquire(t.Context(), 1) == nil {
						order = append(order, i)
					}
				}()
				synctest.Wait()
			}
			for range want {
				b.Release(1)
				synctest.Wait()
			}
			if !slices.Equal(order, want) {
				t.Errorf("after %v served %v, want %v", waited, order, want)
			}
		})
	}
}

// Requests are granted in arrival order, usage stays within the limit, and canceled waiters leak
// nothing.
func TestFairnessAndAccounting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Config{Bytes: 10, TryLimit: 10})
		ctx, cancel := context.WithCancel(context.Background())
		if err := b.Acquire(ctx, 10); err != nil || b.TryAcquire(1) {
			t.Fatal("not exact")
		}
		var order []int
		left := make(chan error, 1)
		for i, n := range []int64{8, 1, 100} { // The last request exceeds the whole budget.
			go func() {
				if err := b.Acquire(context.Background(), n); err != nil {
					t.Error(err)
				}
				order = append(order, i)
			}()
			synctest.Wait()
			if i == 0 {
				go func() { left <- b.Acquire(ctx, 5) }()
				synctest.Wait()
			}
		}
		b.Release(2)
		synctest.Wait()
		if len(order) != 0 || b.TryAcquire(1) {
			t.Fatal("a small one overtook a large one")
		}
		cancel()
		if err := <-left; !kind.Is(err, kind.Canceled) {
			t.Fatal(err)
		}
		for i, n := range []int64{6, 8, 3} { // Each release admits one waiter.
			b.Release(n)
			synctest.Wait()
			if len(order) != i+1 || order[i] != i {
				t.Fatalf("order %v, %d in use", order, b.InUse())
			}
		}
		if b.InUse() != 100 {
			t.Fatalf("%d in use", b.InUse())
		}
		b.Release(100)
		if b.InUse() != 0 || !b.TryAcquire(10) {
			t.Fatal("the budget leaked bytes")
		}
	})
}

// A waiter calls OnContention after a short delay and then every second, until memory is freed.
func TestWaiterReportsContention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, calls := time.Now(), 0
		var b *Budget
		b = New(Config{Bytes: 1, MaxWait: time.Minute, OnContention: func() {
			if calls++; calls == 3 {
				b.Release(1)
			}
		}})
		b.ForceAcquire(1)
		if err := b.Acquire(t.Context(), 1); err != nil || time.Since(began) != contentionDelay+2*contentionInterval || calls != 3 {
			t.Errorf("%v after %v and %d calls", err, time.Since(began), calls)
		}
	})
}

func TestCancelRacingWithGrantReleases(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			b := New(Config{Bytes: 1, TryLimit: 1})
			b.ForceAcquire(1)
			ctx, cancel := context.WithCancel(context.Background())
			served := make(chan error, 1)
			go func() { served <- b.Acquire(ctx, 1) }()
			synctest.Wait()
			cancel()
			b.Release(1)
			if err := <-served; (err == nil) != (b.InUse() == 1) {
				t.Fatalf("%v, %d in use", err, b.InUse())
			}
		})
	}
}
