package fanout

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/erasure"
	"holdfast/internal/kind"
	"holdfast/internal/testsupport/nodetest"
	"holdfast/node"
)

func TestBlockPoolSupportsAllBlockSizes(t *testing.T) {
	var p blockPool
	sizes := []int{1, 64, 4096 - node.BlockTrailer, 4096 - node.BlockTrailer + 1, node.MaxBlockLen}
	for k := 1; k <= 16; k++ {
		sizes = append(sizes, erasure.BlockLen(k))
	}
	for _, size := range sizes {
		b := p.get(size)
		buf := (*b)[:size]
		if !node.IsAligned(buf) {
			t.Errorf("%d bytes: buffer is not aligned or has no space for a trailer", size)
		}
		if int64(cap(buf)) != blockBytes(size) {
			t.Errorf("%d bytes: %d are charged for %d", size, blockBytes(size), cap(buf))
		}
		if size >= erasure.SealedChunk && size <= erasure.BlockLen(1) && cap(buf)-size > size/8 {
			for k := 1; k <= 16; k++ {
				if size == erasure.BlockLen(k) {
					t.Errorf("%d bytes waste a buffer of %d", size, cap(buf))
				}
			}
		}
		p.put(b)
	}
}

// A write gets short blocks if long ones would leave no memory for reading ahead.
func TestBlockLenShrinksUnderLoad(t *testing.T) {
	long, short := erasure.LongBlockLen(4), erasure.BlockLen(4)
	each := 2 * 6 * blockBytes(long) // memory in flight per write
	r := newTestEnv(t, 6, func(c *Config) { c.readAheadBytes = 3 * each })
	for n, want := range []int{long, long, long, short, short} {
		if got := r.f.BlockLen(scheme42); got != want {
			t.Errorf("%d writes in progress: blocks of %d bytes, want %d", n, got, want)
		}
		r.f.putBudget.ForceAcquire(each)
	}
	r.f.putBudget.Release(5 * each)
	if got := r.f.BlockLen(scheme42); got != long {
		t.Errorf("no writes in progress: blocks of %d bytes, want %d", got, long)
	}
}

// The test runs 64 concurrent writes and reads with random delays and a budget of a few stripes. It
// checks the memory usage on every read of a body.
func TestMemoryStaysWithinBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		class := blockBytes(tinyBlock)
		const stripes = 5
		r := newTestEnv(t, 6, func(c *Config) { c.maxPutBytes, c.maxGetBytes = stripes*6*class, stripes*4*class })
		for _, d := range r.drives {
			d.SetDelay(nodetest.Write, time.Millisecond)
			d.SetDelay(nodetest.Read, time.Millisecond)
		}
		var most, mostGet atomic.Int64
		look := func() {
			s := r.f.Stats()
			most.Store(max(most.Load(), s.PutBytes))
			mostGet.Store(max(mostGet.Load(), s.GetBytes))
			if s.HeldBytes > s.PutBytes+s.GetBytes+s.SlowBytes {
				t.Errorf("more is held than was granted: %+v", s)
			}
			time.Sleep(time.Duration(rand.IntN(2000)) * time.Microsecond)
		}
		var wg sync.WaitGroup
		for n := range 64 {
			data := randomBytes(1+n*97%(7*4*tinyBlock), uint64(n))
			spec := r.smallBlockSpec(scheme42, len(data))
			wg.Go(func() {
				drives, err := r.f.Put(context.Background(), spec, &hookedReader{bytes.NewReader(data), look})
				if err != nil {
					t.Error(err)
					return
				}
				var out bytes.Buffer
				err = r.f.Get(context.Background(), spec.ref(drives), 0, spec.Length, func(b []byte) error {
					look()
					out.Write(b)
					return nil
				})
				if err != nil || !bytes.Equal(out.Bytes(), data) {
					t.Errorf("wrong bytes or %v", err)
				}
			})
		}
		wg.Wait()
		r.f.Close()
		if s := r.f.Stats(); s.PutBytes != 0 || s.GetBytes != 0 || s.HeldBytes != 0 {
			t.Errorf("still charged: %+v", s)
		}
		if m := most.Load(); m > stripes*6*class || m < 2*6*class {
			t.Errorf("writes used up to %d of %d bytes", m, stripes*6*class)
		}
		if m := mostGet.Load(); m > stripes*4*class || m < 2*4*class {
			t.Errorf("reads used up to %d of %d bytes", m, stripes*4*class)
		}
	})
}

type hookedReader struct {
	io.Reader
	onRead func()
}

func (r *hookedReader) Read(p []byte) (int, error) {
	r.onRead()
	return r.Reader.Read(p)
}

// A copy feeds a Get into a Put. All copies must finish even if each budget holds only one stripe,
// and reads start before their writes have memory.
func TestCopiesDoNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		class := blockBytes(tinyBlock)
		r := newTestEnv(t, 6, func(c *Config) { c.maxPutBytes, c.maxGetBytes = 6*class, 4*class })
		data := randomBytes(9*4*tinyBlock, 1)
		src := r.put(r.smallBlockSpec(scheme42, len(data)), data)
		var wg sync.WaitGroup
		for range 16 {
			spec := r.smallBlockSpec(scheme42, len(data))
			wg.Go(func() {
				pr, pw := io.Pipe()
				go func() {
					pw.CloseWithError(r.f.Get(context.Background(), src, 0, spec.Length, func(b []byte) error {
						_, err := pw.Write(b)
						return err
					}))
				}()
				drives, err := r.f.Put(context.Background(), spec, pr)
				if err != nil {
					t.Error(err)
					return
				}
				r.mustGet(spec.ref(drives), data)
			})
		}
		wg.Wait()
	})
}

// When slow uploads hold all memory, another write must fail in bounded time and must not leak any
// of the budget.
func TestPutTimesOutWaitingForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestEnv(t, 6, func(c *Config) { c.maxPutBytes = 6 * blockBytes(tinyBlock) })
		hold := make(chan struct{})
		var wg sync.WaitGroup
		slow := r.smallBlockSpec(scheme42, 4*tinyBlock)
		wg.Go(func() {
			if _, err := r.f.Put(t.Context(), slow, &hookedReader{bytes.NewReader(make([]byte, slow.Length)), func() { <-hold }}); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		start := time.Now()
		_, err := r.f.Put(ctx, r.smallBlockSpec(scheme42, 10), bytes.NewReader(make([]byte, 10)))
		if took := time.Since(start); !kind.Is(err, kind.Unavailable) || took > time.Minute {
			t.Errorf("after %v: %v", took, err)
		}
		close(hold)
		wg.Wait()
		r.put(r.smallBlockSpec(scheme42, 10), make([]byte, 10))
		r.f.Close()
		if s := r.f.Stats(); s.PutBytes != 0 {
			t.Errorf("still charged: %+v", s)
		}
	})
}
