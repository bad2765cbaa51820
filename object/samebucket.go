package object

import (
	"context"
	"sync"

	"holdfast/internal/id"
	"holdfast/internal/kind"
)

// bucketPinContext is a request context that records the ID of each bucket the request has
// accessed.
type metBuckets struct {
	context.Context
	mu  sync.Mutex
	all []metBucket
	one [1]metBucket // initial backing array for pinned; most requests access one bucket
}

type metBucket struct {
	name string
	id   id.Bucket
}

type metKey struct{}

// Value implements context.Context.
func (m *metBuckets) Value(key any) any {
	if key == (metKey{}) {
		return m
	}
	return m.Context.Value(key)
}

// WithPinnedBuckets returns a request context that binds each bucket name to the first bucket it
// resolves to. If that bucket is deleted and recreated, operations with this context report that it
// does not exist. This prevents permissions checked for one bucket from being applied to another.
func SameBuckets(ctx context.Context) context.Context {
	m := &metBuckets{Context: ctx}
	m.all = m.one[:0]
	return m
}

// checkPinnedBucket pins name to the given bucket ID. It returns kind.NoSuchBucket if ctx has
// already pinned name to a different bucket.
func sameBucket(ctx context.Context, name string, bucket id.Bucket) error {
	m, ok := ctx.Value(metKey{}).(*metBuckets)
	if !ok {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.all {
		if b := &m.all[i]; b.name == name {
			if b.id != bucket {
				return kind.New(kind.NoSuchBucket, "The specified bucket does not exist")
			}
			return nil
		}
	}
	m.all = append(m.all, metBucket{name, bucket})
	return nil
}
