package object

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// The groups' shares of a quota (usage.go) are not enough to enforce the quota, for two reasons.
// The shares count only versions, and their sum exceeds the quota if the quota was set below the
// current usage. A node therefore also checks the bucket's total size before it commits a version
// or a part. It measures that size by querying all groups. See docs/decisions/quotas.md for the
// accuracy of this check.

const (
	// Between two measurements of a bucket's size, a node may write at most 1/quotaCreditDivisor of
	// the remaining quota. The limit is needed because a node does not see the writes of other
	// nodes until it measures again.
	quotaCreditDivisor = 32
	// A measurement of a bucket's size is valid for measurementTTLFactor times the time that it
	// took, and for at least minMeasurementTTL. This prevents a bucket with many parts from being
	// scanned continuously.
	minMeasurementTTL    = 2 * time.Second
	measurementTTLFactor = 10
	// measurementTimeout is how long to wait for each group to report its usage. It keeps a
	// leaderless group from delaying writes to other groups for long.
	measurementTimeout = 2 * time.Second
	// quotaPollInterval is how often a write rechecks the quota while it waits for the outcome of
	// concurrent writes.
	quotaPollInterval = 10 * time.Millisecond
	// maxQuotaGates is the cache size at which unused gates are evicted.
	maxQuotaGates = 1024
)

// quotaGate enforces the quota of one bucket on the writes that this node handles.
type quotaGate struct {
	users     int           // guarded by quotaGates.mu
	measuring chan struct{} // held by the request that is measuring

	mu                sync.Mutex
	measured          []uint64 // per group: bytes of versions and parts at the last measurement
	committed         []uint64 // per group: bytes committed since that measurement started
	inFlight          uint64   // bytes of admitted writes that are still being committed
	started, finished uint64   // sequence numbers of the last measurement to start and the last to finish
	expires           time.Time
}

// quotaGates holds the gates by bucket. The zero value is ready for use.
type quotaGates struct {
	mu    sync.Mutex
	gates map[id.Bucket]*quotaGate
}

// acquire returns the gate of a bucket. The caller must release it.
func (q *quotaGates) acquire(bucket id.Bucket, groups uint32) *quotaGate {
	q.mu.Lock()
	defer q.mu.Unlock()
	g := q.gates[bucket]
	if g == nil {
		if q.gates == nil {
			q.gates = map[id.Bucket]*quotaGate{}
		}
		if len(q.gates) >= maxQuotaGates {
			maps.DeleteFunc(q.gates, func(_ id.Bucket, g *quotaGate) bool { return g.users == 0 })
		}
		g = &quotaGate{
			measuring: make(chan struct{}, 1), measured: make([]uint64, groups), committed: make([]uint64, groups),
		}
		q.gates[bucket] = g
	}
	g.users++
	return g
}

func (q *quotaGates) release(g *quotaGate) {
	q.mu.Lock()
	defer q.mu.Unlock()
	g.users--
}

// commitWithinQuota commits a command that adds size bytes to its bucket. It returns
// kind.QuotaExceeded if the bucket's versions and incomplete uploads would then exceed the quota.
func (e *Engine) commitWithinQuota(ctx context.Context, t target, cmd *metapb.Command, size uint64) (*metapb.Result, error) {
	if t.quota == 0 || size == 0 {
		return e.commit(ctx, t, cmd)
	}
	g := e.quotas.gates.acquire(t.bucket, e.cfg.Metadata.Groups())
	defer e.quotas.gates.release(g)
	if err := e.quotas.admitWrite(ctx, g, t, size); err != nil {
		return nil, err
	}
	res, err := e.commit(ctx, t, cmd)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight -= size
	if err == nil {
		g.committed[t.group-1] += size
	}
	return res, err
}

// admitWrite adds size to g.inFlight if the write fits within the quota. It always takes a fresh
// measurement of the bucket before it rejects a write, so space that was just freed can be used
// immediately.
func (qm *quotaManager) admitWrite(ctx context.Context, g *quotaGate, t target, size uint64) error {
	if g.admitOnCredit(t.quota, size) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, quotaTimeout)
	defer cancel()
	for qm.measureBucket(ctx, g, t.bucket) {
		if admitted, err := g.admit(t.quota, size); admitted || err != nil {
			return err
		}
		if sleep(ctx, quotaPollInterval) != nil {
			break
		}
	}
	return kind.Wrap(kind.Unavailable, ctx.Err(), "cannot check the quota of bucket %s; retry the request", t.bucketName)
}

// admitOnCredit admits a write without measuring the bucket again, provided that a recent
// measurement shows the bucket to be far below its quota. It reports whether the write was
// admitted.
func (g *quotaGate) admitOnCredit(quota, size uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	free := quota - min(quota, totalBytes(g.measured))
	if !time.Now().Before(g.expires) || totalBytes(g.committed)+g.inFlight+size > free/quotaCreditDivisor {
		return false
	}
	g.inFlight += size
	return true
}

// admit reports whether a write fits within the quota, based on a fresh measurement. The
// measurement may or may not include concurrent writes. If the decision depends on those writes,
// admit returns false and a nil error.
func (g *quotaGate) admit(quota, size uint64) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch needed := totalBytes(g.measured) + size; {
	case needed > quota:
		return false, errQuotaExceeded()
	case needed+totalBytes(g.committed)+g.inFlight > quota:
		return false, nil
	}
	g.inFlight += size
	return true, nil
}

// measureBucket measures the size of the bucket and stores the result in g. Concurrent callers can
// share a measurement, but only if it started after their calls. If a group does not respond, its
// size is estimated as its previous size plus this node's writes. The result is false if ctx is
// done before the measurement finishes.
func (qm *quotaManager) measureBucket(ctx context.Context, g *quotaGate, bucket id.Bucket) bool {
	g.mu.Lock()
	previous := g.started
	g.mu.Unlock()
	select {
	case g.measuring <- struct{}{}:
		defer func() { <-g.measuring }()
	case <-ctx.Done():
		return false
	}

	g.mu.Lock()
	if g.finished > previous {
		g.mu.Unlock()
		return true
	}
	g.started++
	sizes, included := slices.Clone(g.measured), slices.Clone(g.committed)
	g.mu.Unlock()

	start := time.Now()
	_ = qm.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error { // never fails
		if u, err := qm.groupUsage(ctx, bucket, group, measurementTimeout); err == nil {
			sizes[group-1] = uint64(u.Bytes + u.UploadBytes)
		} else {
			sizes[group-1] += included[group-1]
		}
		return nil
	})
	if ctx.Err() != nil {
		return false
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.measured, g.finished = sizes, g.started
	for i, n := range included {
		g.committed[i] -= n
	}
	g.expires = time.Now().Add(max(minMeasurementTTL, measurementTTLFactor*time.Since(start)))
	return true
}

func totalBytes(sizes []uint64) (total uint64) {
	for _, n := range sizes {
		total += n
	}
	return total
}
