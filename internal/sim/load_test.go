//go:build integration

package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/kind"
	"holdfast/object"
)

const (
	writers = 4
	// requestTimeout is the timeout of a client request.
	requestTimeout = 15 * time.Second
	// maxRequestGap is the longest time between two requests of a client.
	maxRequestGap = 2 * time.Second
)

// content describes an object's data, which is generated from number.
type content struct {
	number uint64 // 0 if the object does not exist
	size   int
}

func (c content) bytes() []byte {
	b := make([]byte, c.size)
	_, _ = rand.NewChaCha8([32]byte{byte(c.number), byte(c.number >> 8), byte(c.number >> 16), byte(c.number >> 24)}).Read(b)
	return b
}

// ledger records the allowed contents of each key. A key has two after a write with an unknown
// outcome. Such a key is never written again, because the write may still be applied later.
type ledger struct {
	acked, failed atomic.Int64

	mu     sync.Mutex
	keys   map[string][]content
	number uint64
}

func (l *ledger) next(size int) content {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.number++
	return content{l.number, size}
}

func (l *ledger) set(key string, allowed ...content) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.keys == nil {
		l.keys = map[string][]content{}
	}
	l.keys[key] = allowed
}

// startLoad starts the clients. The returned function stops them and waits for them to exit.
func (c *cluster) startLoad() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var all sync.WaitGroup
	for range writers {
		c.writersStarted++
		w := &writer{c: c, name: fmt.Sprint("w", c.writersStarted-1), rand: rand.New(rand.NewPCG(c.rand.Uint64(), 0)), contents: map[int]content{}}
		all.Go(func() { w.run(ctx) })
	}
	return func() {
		cancel()
		all.Wait()
	}
}

// writer is a client with its own set of keys.
type writer struct {
	c        *cluster
	name     string
	rand     *rand.Rand
	first    int // number of the first key in use
	contents map[int]content
}

const keysInUse = 8

func (w *writer) run(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(w.rand.Int64N(int64(maxRequestGap))))
		engine := w.c.engine(w.rand.IntN(1000))
		if engine == nil {
			continue
		}
		n := w.first + w.rand.IntN(keysInUse)
		key := fmt.Sprintf("%s/%d", w.name, n)
		before := w.contents[n]
		switch w.rand.IntN(10) {
		case 0, 1, 2:
			w.c.checkRead(engine, key, before)
		case 3:
			w.write(engine, n, key, before, content{}, func(ctx context.Context) error {
				_, err := engine.Delete(ctx, object.DeleteRequest{Bucket: bucket, Key: key})
				return err
			})
		default:
			next := w.c.ledger.next(sizes[w.rand.IntN(len(sizes))] + w.rand.IntN(5000))
			w.write(engine, n, key, before, next, func(ctx context.Context) error {
				body := next.bytes()
				_, err := engine.Put(ctx, object.PutRequest{Bucket: bucket, Key: key, Body: bytes.NewReader(body), Size: int64(len(body))})
				return err
			})
		}
	}
}

// sizes covers inlined objects, shards stored in the log, and shards stored in separate files. The
// largest size has three data shards if the scheme allows it.
var sizes = []int{1, 1, 10_000, 10_000, 10_000, 50_000, 50_000, 132_000}

func (w *writer) write(engine *object.Engine, n int, key string, before, next content, do func(context.Context) error) {
	w.c.ledger.set(key, before, next)
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	err := do(ctx)
	// a real client would get no response from a crashed process
	if _, crashed := w.c.crashed.Load(engine); err != nil || crashed {
		w.first = n + 1 // stop using this key
		w.c.ledger.failed.Add(1)
		return
	}
	w.contents[n] = next
	w.c.ledger.set(key, next)
	w.c.ledger.acked.Add(1)
}

// checkRead verifies that an object has one of the allowed contents. Temporary unavailability is
// not a failure.
func (c *cluster) checkRead(engine *object.Engine, key string, allowed ...content) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	if err := verifyObject(ctx, engine, key, allowed); err != nil && !isUnavailable(err) {
		c.t.Errorf("after %s: %v", time.Since(c.startTime), err)
	}
}

// isUnavailable reports whether err indicates that the cluster is temporarily unavailable.
func isUnavailable(err error) bool {
	return kind.Is(err, kind.Unavailable) || kind.Is(err, kind.Timeout) || kind.Is(err, kind.Canceled)
}

func verifyObject(ctx context.Context, engine *object.Engine, key string, allowed []content) error {
	r, err := engine.Get(ctx, object.GetRequest{Bucket: bucket, Key: key})
	var got bytes.Buffer
	exists := !kind.Is(err, kind.NoSuchKey)
	if err == nil {
		defer r.Close()
		_, err = r.WriteTo(ctx, &got)
	}
	if err != nil && exists {
		return fmt.Errorf("%s: %w", key, err)
	}
	for _, c := range allowed {
		if c.number == 0 && !exists || c.number != 0 && exists && bytes.Equal(c.bytes(), got.Bytes()) {
			return nil
		}
	}
	return fmt.Errorf("%s: got %d bytes (exists: %v); want one of %+v", key, got.Len(), exists, allowed)
}
