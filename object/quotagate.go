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

// The groups' shares of a quota (usage.go) cover only versions, and they add up to more than the
// quota if it was set below the usage. So before a node commits a version or a part, it also checks
// the quota against the bucket's total size, which it measures by querying all groups.
// docs/decisions/quotas.md explains how exact this is.

const (
	// quotaCreditDivisor limits a node to this fraction of the free quota between two measurements,
	// because it does not see the writes of other nodes until it measures again.
	quotaCreditDivisor = 32
	// A measurement expires after minMeasurementTTL, or after measurementTTLFactor times its own
	// duration if that is longer, so that a bucket with many parts is not scanned continuously.
	minMeasurementTTL    = 2 * time.Second
	measurementTTLFactor = 10
	// measurementTimeout is how long a group without a leader can delay writes to other groups.
	measurementTimeout = 2 * time.Second
	// quotaPollInterval is the wait for writes in flight whose outcome decides whether another fits.
	quotaPollInterval = 10 * time.Millisecond
	// maxQuotaGates is the number of gates at which the unused ones are discarded.
	maxQuotaGates = 1024
)

// quotaGate admits this node's writes to one bucket that has a quota.
type quotaGate struct {
	users     int           // guarded by quotaGates.mu
	measuring chan struct{} // held by the request that is measuring

	mu                sync.Mutex
	measured          []uint64 // per group: bytes of versions and parts at the last measurement
	committed         []uint64 // per group: bytes committed since that measurement started
	inFlight          uint64   // bytes admitted whose commit has not returned
	started, finished uint64   // sequence numbers of measurements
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

// commitWithinQuota commits a command that adds size bytes to its bucket, or returns
// kind.QuotaExceeded if the versions and incomplete uploads leave too little of the quota.
func (e *Engine) commitWithinQuota(ctx context.Context, t target, cmd *metapb.Command, size uint64) error {
	if t.quota == 0 || size == 0 {
		_, err := e.commit(ctx, t, cmd)
		return err
	}
	g := e.gates.acquire(t.bucket, e.cfg.Metadata.Groups())
	defer e.gates.release(g)
	if err := e.admitWrite(ctx, g, t, size); err != nil {
		return err
	}
	_, err := e.commit(ctx, t, cmd)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight -= size
	if err == nil {
		g.committed[t.group-1] += size
	}
	return err
}

// admitWrite adds size to g.inFlight if it fits. It rejects a write only after a measurement that
// started during the call, so freed space is available immediately.
func (e *Engine) admitWrite(ctx context.Context, g *quotaGate, t target, size uint64) error {
	if g.admitOnCredit(t.quota, size) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, quotaTimeout)
	defer cancel()
	for e.measureBucket(ctx, g, t.bucket) {
		if admitted, err := g.admit(t.quota, size); admitted || err != nil {
			return err
		}
		if sleep(ctx, quotaPollInterval) != nil {
			break
		}
	}
	return kind.Wrap(kind.Unavailable, ctx.Err(), "cannot check the quota of bucket %s; retry the request", t.bucketName)
}

// admitOnCredit admits a write that is far from the quota according to a recent measurement.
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

// admit decides on a write after a new measurement. It returns false and no error if the decision
// depends on concurrent writes, which the measurement may or may not include.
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

// measureBucket updates g with a measurement that starts after the call, and reports false if ctx
// is done first. Concurrent callers share one measurement. For a group that does not respond, the
// result is its previous size plus this node's writes.
func (e *Engine) measureBucket(ctx context.Context, g *quotaGate, bucket id.Bucket) bool {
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
	_ = e.forEachGroup(ctx, func(ctx context.Context, group uint32) error { // never fails
		if u, err := e.groupUsage(ctx, bucket, group, measurementTimeout); err == nil {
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
