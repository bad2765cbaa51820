package burst

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/load"
)

const (
	// keysPerClient is the number of keys that each client overwrites repeatedly.
	keysPerClient = 16
	// initialUploads is the number of uploads that most clients perform at the start of a burst.
	initialUploads = 8
	// requestTimeout limits the duration of one request. It is generous because many clients share
	// the machine with the servers.
	requestTimeout = 30 * time.Second
	// maxCancelDelay is the maximum delay before a client deliberately cancels a request. It is
	// short enough that most requests are still in flight when they are canceled.
	maxCancelDelay = 80 * time.Millisecond
)

// A client performs operations back to back, without pausing.
type client struct {
	l        *Load
	n        int
	rand     *rand.Rand
	keyCount int // number of keys created so far
	body     bytes.Buffer

	mu   sync.Mutex
	keys []*key // keysPerClient active keys, followed by retired keys
}

func newClient(l *Load, index int) *client {
	c := &client{l: l, n: index, rand: l.newRand(index)}
	for range keysPerClient {
		c.keys = append(c.keys, c.newKey())
	}
	return c
}

// newKey creates a key with a random encryption type. At least half of the keys are unencrypted,
// because corrupt bytes can be traced to their source only in unencrypted objects. Corruption in an
// encrypted object causes a read error instead.
func (c *client) newKey() *key {
	c.keyCount++
	k := c.l.kinds[c.rand.IntN(2)*c.rand.IntN(len(c.l.kinds))]
	return newKey(fmt.Sprintf("c%02d/%s/%05d", c.n, k.name, c.keyCount), k)
}

// runOperation performs the n-th operation of a burst. Most clients start with uploads, which are
// the most sensitive to faults. The remaining clients start with other operations, so that every
// burst includes every kind of operation.
func (c *client) runOperation(ctx context.Context, n int) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if c.rand.IntN(8) == 0 {
		defer time.AfterFunc(time.Duration(c.rand.Int64N(int64(maxCancelDelay))), cancel).Stop()
	}
	others := []func(context.Context){c.uploadMultipart, c.copy, c.get, c.remove}
	switch choice := c.rand.IntN(100); {
	case n < initialUploads && c.n%4 > 0:
		c.put(ctx)
	case n == 0:
		others[c.n/4%len(others)](ctx)
	case choice < 50:
		c.put(ctx)
	case choice < 58:
		c.copy(ctx)
	case choice < 60:
		c.uploadMultipart(ctx)
	case choice < 62:
		c.remove(ctx)
	default:
		c.get(ctx)
	}
}

// pickWritableKey returns a random active key. If the outcome of the last write to that key is
// unknown, the key is first replaced with a new one.
func (c *client) pickWritableKey() *key {
	i := c.rand.IntN(keysPerClient)
	c.mu.Lock()
	defer c.mu.Unlock()
	if retired, _ := c.keys[i].status(); retired {
		c.keys = append(c.keys, c.keys[i])
		c.keys[i] = c.newKey()
	}
	return c.keys[i]
}

// allKeys returns the client's active and retired keys.
func (c *client) allKeys() []*key {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.keys)
}

// dropKey removes a retired key whose object has been deleted.
func (c *client) dropKey(k *key) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.keys, k); i >= keysPerClient {
		c.keys = slices.Delete(c.keys, i, i+1)
	} else {
		c.keys[i] = c.newKey()
	}
}

// pickFront returns the node for the next request. Three times out of four it returns the burst's
// preferred node, if there is one. Otherwise it rotates over all nodes.
func (c *client) pickFront() *load.Front {
	if f := c.l.hotFront.Load(); f != nil && c.rand.IntN(4) > 0 {
		return f
	}
	return c.l.cfg.Fronts.Next()
}

// newContent returns unique content of the given size for a write to k.
func (c *client) newContent(k *key, size int64) content {
	if size == 0 {
		return content{}
	}
	return content{{write: c.l.nextWriteNumber(k), len: size}}
}

// write sends a request that modifies k and records its outcome.
func (c *client) write(ctx context.Context, op string, k *key, state object, send func(context.Context, *minio.Core) error) {
	state.front = c.pickFront()
	k.beginWrite(&state)
	err := send(ctx, state.front.Core())
	k.endWrite(err)
	c.l.recordOperation(op, err)
	switch {
	case err == nil:
		c.l.acked.Add(1)
	case load.IsRejected(err):
		c.l.rejected.Add(1)
		c.l.recordViolation(k, "valid request was rejected: %s %s through %s: %v", op, k.name, state.front.Name, err)
	default:
		c.l.unknown.Add(1)
	}
}

func (c *client) put(ctx context.Context) {
	k := c.pickWritableKey()
	body := c.newContent(k, randomSize(c.rand, c.l.boundaries))
	c.write(ctx, "put", k, object{content: body}, func(ctx context.Context, core *minio.Core) error {
		opts := minio.PutObjectOptions{ServerSideEncryption: k.kind.sse, DisableContentSha256: true}
		_, err := core.PutObject(ctx, c.l.cfg.Bucket, k.name, c.l.generator.newReader(body), body.size(), "", "", opts)
		return err
	})
}

// copy copies one of the client's objects to another key, which may use a different encryption
// type.
func (c *client) copy(ctx context.Context) {
	from, to := c.pickWritableKey(), c.pickWritableKey()
	o := from.definiteObject()
	if o == nil || from == to {
		return
	}
	c.write(ctx, "copy", to, object{content: o.content}, func(ctx context.Context, core *minio.Core) error {
		info, err := core.CopyObject(ctx, c.l.cfg.Bucket, from.name, c.l.cfg.Bucket, to.name, copyHeaders(from.kind, to.kind.sse), minio.CopySrcOptions{}, minio.PutObjectOptions{})
		if err == nil && info.ETag == "" {
			err = errMissingETag
		}
		return err
	})
}

func (c *client) remove(ctx context.Context) {
	k := c.pickWritableKey()
	c.write(ctx, "delete", k, object{absent: true}, func(ctx context.Context, core *minio.Core) error {
		return core.RemoveObject(ctx, c.l.cfg.Bucket, k.name, minio.RemoveObjectOptions{})
	})
}

// get reads all or part of an object that belongs to a random client. The object may be overwritten
// during the read.
func (c *client) get(ctx context.Context) {
	keys := c.l.clients[c.rand.IntN(len(c.l.clients))].allKeys()
	k := keys[c.rand.IntN(len(keys))]
	op, r := "get", byteRange{to: -1}
	if states := k.statesSince(k.firstPossibleState()); c.rand.IntN(2) == 0 {
		if size := states[0].content.size(); size > 1 {
			op = "get range"
			r.from = c.rand.Int64N(size)
			r.to = r.from + 1 + c.rand.Int64N(size-r.from)
		}
	}
	front := c.pickFront()
	_, err := c.l.readAndCheck(ctx, &c.body, k, front, r)
	c.l.recordOperation(op, err)
	if err == nil {
		c.l.reads.Add(1)
	} else if load.IsRejected(err) {
		c.l.recordViolation(k, "valid request was rejected: %s %s through %s: %v", op, k.name, front.Name, err)
	}
}
