package object

import (
	"context"
	"sync"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// bucketPinContext is a request context that records the ID of each bucket the request has
// accessed.
type bucketPinContext struct {
	context.Context
	mu      sync.Mutex
	pinned  []pinnedBucket
	initial [1]pinnedBucket // initial backing array for pinned; most requests access one bucket
}

type pinnedBucket struct {
	name string
	id   id.Bucket
}

type bucketPinKey struct{}

// Value implements context.Context.
func (c *bucketPinContext) Value(key any) any {
	if key == (bucketPinKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// WithPinnedBuckets returns a request context that records which bucket each name refers to when
// the name is first used. If that bucket is then deleted and recreated, operations that use the
// context fail with kind.NoSuchBucket. This ensures that permissions checked for the old bucket are
// not applied to the new one.
func WithPinnedBuckets(ctx context.Context) context.Context {
	m := &bucketPinContext{Context: ctx}
	m.pinned = m.initial[:0]
	return m
}

// checkPinnedBucket records in ctx that name refers to the given bucket ID. It returns
// kind.NoSuchBucket if ctx already has a different ID for that name.
func checkPinnedBucket(ctx context.Context, name string, bucket id.Bucket) error {
	m, ok := ctx.Value(bucketPinKey{}).(*bucketPinContext)
	if !ok {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.pinned {
		if b := &m.pinned[i]; b.name == name {
			if b.id != bucket {
				return kind.New(kind.NoSuchBucket, "The specified bucket does not exist")
			}
			return nil
		}
	}
	m.pinned = append(m.pinned, pinnedBucket{name, bucket})
	return nil
}
