package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	timedBucket  = "timed"
	timedWriters = 4
	// timedGap is the delay between a writer's consecutive changes.
	timedGap = 20 * time.Millisecond
	// timedKeysPerWriter is the number of keys that each writer changes at random.
	timedKeysPerWriter = 100
)

// timedChange is one write or deletion of a key.
type timedChange struct {
	body  []byte    // nil for a deletion
	acked time.Time // zero if the outcome is unknown
}

// timedChanges writes, overwrites and deletes objects, and records when each change was
// acknowledged. Unlike a load.Ledger, it allows the most recent changes to be lost.
type timedChanges struct {
	core    *minio.Core
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	history map[string][]timedChange
}

// startTimedChanges creates the bucket and starts the writers.
func startTimedChanges(ctx context.Context, core *minio.Core, seed uint64) (*timedChanges, error) {
	if err := core.MakeBucket(ctx, timedBucket, minio.MakeBucketOptions{}); err != nil {
		return nil, err
	}
	c := &timedChanges{core: core, history: map[string][]timedChange{}}
	ctx, c.cancel = context.WithCancel(ctx)
	for n := range uint64(timedWriters) {
		c.running.Go(func() { c.runWriter(ctx, n, rand.New(rand.NewPCG(seed, n))) })
	}
	return c, nil
}

// runWriter makes random changes to one writer's keys until a request fails or ctx is done.
func (c *timedChanges) runWriter(ctx context.Context, writer uint64, r *rand.Rand) {
	for err := error(nil); err == nil && sleep(ctx, timedGap) == nil; {
		key, change := fmt.Sprintf("w%d-%d", writer, r.IntN(timedKeysPerWriter)), timedChange{}
		if r.IntN(4) == 0 {
			err = c.core.RemoveObject(ctx, timedBucket, key, minio.RemoveObjectOptions{})
		} else {
			change.body = make([]byte, []int{100, 4 << 10, 64 << 10, 200 << 10}[r.IntN(4)])
			_, _ = rand.NewChaCha8([32]byte{byte(r.Uint32()), byte(r.Uint32()), byte(r.Uint32()), byte(r.Uint32())}).Read(change.body) // never fails
			_, err = c.core.PutObject(ctx, timedBucket, key, bytes.NewReader(change.body), int64(len(change.body)), "", "", minio.PutObjectOptions{})
		}
		if err == nil {
			change.acked = time.Now()
		}
		c.mu.Lock()
		c.history[key] = append(c.history[key], change)
		c.mu.Unlock()
	}
}

func (c *timedChanges) stop() {
	c.cancel()
	c.running.Wait()
}

// get returns the content of a key, or nil if it does not exist.
func (c *timedChanges) get(ctx context.Context, key string) ([]byte, error) {
	body, _, _, err := c.core.GetObject(ctx, timedBucket, key, minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == "NoSuchKey" {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

// verify reads every key and checks that its content matches one of the recorded changes. Any later
// changes to the key were lost, which is allowed only if they were acknowledged at most
// maxStandbyLag before lostAt. The read function must return nil for a key that does not exist.
func (c *timedChanges) verify(lostAt time.Time, read func(key string) ([]byte, error)) (summary string, err error) {
	acked, lost, oldest := 0, 0, time.Duration(0)
	for key, changes := range c.history {
		got, err := read(key)
		if err != nil {
			return "", fmt.Errorf("read %s: %w", key, err)
		}
		kept := len(changes) // number of changes that survived
		for kept > 0 && !bytes.Equal(got, changes[kept-1].body) {
			kept--
		}
		if kept == 0 && got != nil {
			return "", fmt.Errorf("content of %s (%d bytes) does not match any written value", key, len(got))
		}
		for i, change := range changes {
			if change.acked.IsZero() {
				continue
			}
			if acked++; i >= kept {
				lost, oldest = lost+1, max(oldest, lostAt.Sub(change.acked))
			}
		}
		if oldest > maxStandbyLag {
			return "", fmt.Errorf("%s lost a change that was acknowledged %s before the failure", key, oldest)
		}
	}
	if acked == lost {
		return "", fmt.Errorf("none of the %d acknowledged changes survived", acked)
	}
	return fmt.Sprintf("%d of %d acknowledged changes were lost, the oldest %s before the failure; all %d keys are intact",
		lost, acked, oldest.Round(10*time.Millisecond), len(c.history)), nil
}
