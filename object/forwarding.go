package object

import (
	"context"

	"holdfast/internal/id"
)

// The methods in this file expose the components of an Engine to other packages.

// Usage returns the usage of a bucket, summed over all groups.
func (e *Engine) Usage(ctx context.Context, bucket string) (Usage, error) {
	return e.quotas.usage(ctx, bucket)
}

// UsageByWriter returns the total usage of a bucket and the usage of each writer, keyed by
// Attributes.Writer. Data stored by replication, by an import or by an older release has no writer
// and appears only in the total.
func (e *Engine) UsageByWriter(ctx context.Context, bucket string) (bucketUsage Usage, byWriter map[string]Usage, err error) {
	return e.quotas.usageByWriter(ctx, bucket)
}

// SetQuota limits the total size of a bucket's versions and incomplete uploads. A quota of 0
// removes the limit. A bucket that already exceeds the quota keeps its data, but rejects writes
// until its size falls below the quota.
func (e *Engine) SetQuota(ctx context.Context, bucket string, bytes int64) error {
	return e.quotas.setQuota(ctx, bucket, bytes)
}

// UpdateBucket changes the settings of a bucket. When it returns, all nodes use the new settings.
func (e *Engine) UpdateBucket(ctx context.Context, name string, change BucketChange) (BucketInfo, error) {
	return e.catalog.updateBucket(ctx, name, change)
}

// InvalidateBucket drops the cached record of a bucket. It is called when another node has changed
// or deleted the bucket.
func (e *Engine) InvalidateBucket(name string) { e.catalog.invalidate(name) }

// MarkSuspect marks encrypted data as possibly corrupt, so that subsequent reads check all of its
// shards.
func (e *Engine) MarkSuspect(data []id.Data) { e.reader.suspects.add(data...) }

// ClearSuspect removes the mark that MarkSuspect set on the given data.
func (e *Engine) ClearSuspect(data ...id.Data) { e.reader.suspects.remove(data...) }
