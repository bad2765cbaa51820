package burst

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
)

// Config configures a Load.
type Config struct {
	Fronts *load.Fronts
	Bucket string
	Seed   uint64
	// Clients is the number of concurrent clients. Each performs one operation at a time.
	Clients int
	// DataShards is the number of data shards in the cluster's erasure scheme. It determines the
	// object sizes.
	DataShards int
}

// Load runs bursts of concurrent clients and tracks the expected state of their keys.
type Load struct {
	cfg        Config
	generator  generator
	kinds      []encryptionType
	boundaries []int64
	clients    []*client
	hotFront   atomic.Pointer[load.Front]

	mu         sync.Mutex
	writes     []*key         // key of each write, indexed by write number minus 1
	violations []string       // descriptions of the first maxViolations violations
	succeeded  map[string]int // successful operations, by operation
	failed     map[string]int // failed operations, by operation and error

	acked, rejected, unknown atomic.Int64 // writes, by outcome
	reads, objects, bytes    atomic.Int64 // reads verified during bursts; objects and bytes checked by Verify
	violationCount           atomic.Int64 // total number of violations
	burstNanos, verifyNanos  atomic.Int64 // total time spent in bursts and in Verify
}

// New creates the bucket and the clients, but does not start them.
func New(ctx context.Context, cfg Config) (*Load, error) {
	l := &Load{cfg: cfg, boundaries: sizeBoundaries(cfg.DataShards), succeeded: map[string]int{}, failed: map[string]int{}}
	var err error
	if l.generator, err = newGenerator(cfg.Seed); err != nil {
		return nil, err
	}
	if l.kinds, err = encryptionTypes(cfg.Seed); err != nil {
		return nil, err
	}
	for n := range cfg.Clients {
		l.clients = append(l.clients, newClient(l, n))
	}
	return l, l.retry(ctx, func(ctx context.Context) error {
		err := cfg.Fronts.Next().Core().MakeBucket(ctx, cfg.Bucket, minio.MakeBucketOptions{})
		if err != nil && minio.ToErrorResponse(err).Code == "BucketAlreadyOwnedByYou" {
			return nil // created by an earlier attempt whose response was lost
		}
		return err
	})
}

const (
	// retryTimeout is how long a request is retried while no fault is active.
	retryTimeout = 90 * time.Second
	// retryInterval is the delay between attempts.
	retryInterval = 200 * time.Millisecond
)

// retry calls fn until it succeeds, is definitely rejected, or retryTimeout expires.
func (l *Load) retry(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	for last := error(nil); ; {
		err := fn(ctx)
		if err == nil || load.IsRejected(err) {
			return err
		}
		if last == nil || ctx.Err() == nil { // the previous error is more informative than the timeout
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(retryInterval):
		}
	}
}

// Start starts all clients at the same moment. Most requests go through the preferred node, so that
// many of them share its buffers. If preferred is nil, requests rotate over all nodes. The returned
// function waits for each client to finish its current operation.
func (l *Load) Start(ctx context.Context, preferred *load.Front) (stop func()) {
	l.hotFront.Store(preferred)
	began, over := time.Now(), atomic.Bool{}
	var running sync.WaitGroup
	for _, c := range l.clients {
		running.Go(func() {
			for n := 0; !over.Load() && ctx.Err() == nil; n++ {
				c.runOperation(ctx, n)
			}
		})
	}
	return func() {
		over.Store(true)
		running.Wait()
		l.burstNanos.Add(int64(time.Since(began)))
	}
}

// nextWriteNumber allocates a number for a new write to k.
func (l *Load) nextWriteNumber(k *key) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, k)
	return uint64(len(l.writes))
}

// keyNameForWrite returns the name of the key that the given write modified, or "" if there is no
// such write.
func (l *Load) keyNameForWrite(writeNumber uint64) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if writeNumber == 0 || writeNumber > uint64(len(l.writes)) {
		return ""
	}
	return l.writes[writeNumber-1].name
}

// maxViolations is the maximum number of violations that are described in detail.
const maxViolations = 30

// recordViolation records that a key has invalid content. The key is reported only once, and
// clients stop writing to it.
func (l *Load) recordViolation(k *key, format string, args ...any) {
	if !k.markInvalid() {
		return
	}
	l.violationCount.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.violations) < maxViolations {
		l.violations = append(l.violations, fmt.Sprintf(format, args...))
		fmt.Println("  WRONG:", l.violations[len(l.violations)-1])
	}
}

// recordOperation counts an operation as succeeded or failed.
func (l *Load) recordOperation(op string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.succeeded[op]++
	} else {
		l.failed[op+": "+load.ErrorLabel(err)]++
	}
}

// Err returns an error that lists the violations found so far, or nil if there are none.
func (l *Load) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.violations) == 0 {
		return nil
	}
	return errors.New(strings.Join(l.violations, "\n"))
}

// OperationSummary summarizes the number of operations of each kind. It returns an error if any
// kind of operation failed on every attempt. A kind that was never attempted is reported through
// limit.Missed instead, because clients on a slow machine may not reach every kind.
func (l *Load) OperationSummary() (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := func(counts map[string]int) string {
		var all []string
		for _, what := range slices.Sorted(maps.Keys(counts)) {
			all = append(all, fmt.Sprintf("%d × %s", counts[what], what))
		}
		return strings.Join(all, ", ")
	}
	for _, op := range []string{"put", "copy", "send part", "copy part", "complete", "delete", "get", "get range"} {
		if l.succeeded[op] > 0 {
			continue
		}
		for failure := range l.failed {
			if strings.HasPrefix(failure, op+": ") {
				return list(l.succeeded), fmt.Errorf("burst: no %q operation succeeded: %s", op, list(l.failed))
			}
		}
		if err := limit.Missed("burst: no %q operation was attempted", op); err != nil {
			return list(l.succeeded), err
		}
	}
	return list(l.succeeded) + "; failed: " + list(l.failed), nil
}

// Stats returns the client statistics for the report.
func (l *Load) Stats() report.Stats {
	return report.Stats{
		Writes: l.acked.Load(), Rejected: l.rejected.Load(), Unknown: l.unknown.Load(), Reads: l.reads.Load() + l.objects.Load(),
		Violations: int(l.violationCount.Load()), WriteTime: time.Duration(l.burstNanos.Load()), VerifyTime: time.Duration(l.verifyNanos.Load()),
	}
}

// VerifiedTotals returns the number of complete objects that Verify has checked, and their total
// size.
func (l *Load) VerifiedTotals() (objects, bytes int64) { return l.objects.Load(), l.bytes.Load() }

func (l *Load) newRand(stream int) *rand.Rand {
	return rand.New(rand.NewPCG(l.cfg.Seed, uint64(stream)+1))
}
