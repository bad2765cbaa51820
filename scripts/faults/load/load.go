package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
)

// Config configures a Load.
type Config struct {
	Fronts *Fronts
	Bucket string
	Seed   uint64
	// Writers is the number of concurrent writers. Each performs one operation at a time.
	Writers int
	// TargetFaultyNode adds a writer that sends its requests to the node that currently has a
	// fault.
	TargetFaultyNode bool
	// Gap is the mean delay between a writer's operations. Zero means no delay.
	Gap time.Duration
	// LargePercent is the percentage of object bodies that are between 1 and 10 MiB in size. It
	// also controls multipart uploads, which make up about LargePercent/2 percent of all
	// operations.
	LargePercent int
	// OnSlow, if set, is called when a request to a healthy node has been in flight for three
	// seconds.
	OnSlow func(front string)
}

// Load runs writers against a bucket and records their results in a Ledger.
type Load struct {
	cfg     Config
	fronts  *Fronts
	ledger  *Ledger
	stats   *stats
	writers []*writer

	readOnly atomic.Bool  // writers perform only reads
	sdks     atomic.Int64 // number of SDK clients created, used for unique key prefixes
	cancel   context.CancelFunc
	running  sync.WaitGroup

	verifyTime atomic.Int64 // nanoseconds spent verifying keys
	started    time.Time    // time of the last call to Start
	busy       atomic.Int64 // nanoseconds during which writers ran
}

// New creates the bucket and the writers, but does not start them.
func New(ctx context.Context, cfg Config) (*Load, error) {
	ledger, err := newLedger(cfg.Bucket, cfg.Seed)
	if err != nil {
		return nil, err
	}
	l := &Load{cfg: cfg, fronts: cfg.Fronts, ledger: ledger, stats: newStats()}
	writers := cfg.Writers
	if cfg.TargetFaultyNode {
		writers++
	}
	for n := range writers {
		l.writers = append(l.writers, newWriter(l, n, n >= cfg.Writers))
	}
	return l, l.createBucket(ctx, cfg.Bucket)
}

func (l *Load) createBucket(ctx context.Context, name string) error {
	return l.runWithRetry(ctx, "make bucket", rand.New(rand.NewPCG(l.cfg.Seed, 0)), nil, func(ctx context.Context, c *minio.Core) error {
		err := c.MakeBucket(ctx, name, minio.MakeBucketOptions{})
		if err != nil && minio.ToErrorResponse(err).Code == "BucketAlreadyOwnedByYou" {
			return nil // created by an earlier attempt whose response was lost
		}
		return err
	}).err
}

// PutUntracked stores an object with the usual retries, but does not record it in the ledger.
func (l *Load) PutUntracked(ctx context.Context, key string, body []byte) error {
	return l.runWithRetry(ctx, "put", rand.New(rand.NewPCG(l.cfg.Seed, 0)), nil, func(ctx context.Context, c *minio.Core) error {
		_, err := c.Client.PutObject(ctx, l.cfg.Bucket, key, bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{})
		return err
	}).err
}

// Ledger returns the record of all writes.
func (l *Load) Ledger() *Ledger { return l.ledger }

// StartPhase starts a new phase of the run and returns the statistics of the previous one.
func (l *Load) StartPhase(name string) Report { return l.stats.startPhase(name) }

// Start runs the writers until Stop is called.
func (l *Load) Start(ctx context.Context) {
	ctx, l.cancel = context.WithCancel(ctx)
	l.started = time.Now()
	for _, w := range l.writers {
		l.running.Go(func() {
			for ctx.Err() == nil && !w.stop.Load() {
				w.step(ctx)
			}
		})
	}
}

func (l *Load) addWriteTime(start time.Time) { l.busy.Add(int64(time.Since(start))) }

// WriteTime returns the total time during which writers were running.
func (l *Load) WriteTime() time.Duration { return time.Duration(l.busy.Load()) }

// VerifyTime returns the total time spent verifying keys.
func (l *Load) VerifyTime() time.Duration { return time.Duration(l.verifyTime.Load()) }

// SetReadOnly sets whether the writers are restricted to reads.
func (l *Load) SetReadOnly(readOnly bool) { l.readOnly.Store(readOnly) }

// Stop waits for every writer to finish its current operation. It does not cancel requests.
func (l *Load) Stop() {
	for _, w := range l.writers {
		w.stop.Store(true)
	}
	l.running.Wait()
	if l.cancel != nil {
		l.cancel()
		l.addWriteTime(l.started)
	}
	l.cancel = nil
	for _, w := range l.writers {
		w.stop.Store(false)
	}
}

// Write makes each writer perform the given number of operations. If ctx is done first, the
// operations in flight are canceled.
func (l *Load) Write(ctx context.Context, operations int) {
	defer l.addWriteTime(time.Now())
	var wg sync.WaitGroup
	for _, w := range l.writers {
		wg.Go(func() {
			for n := 0; n < operations && ctx.Err() == nil; n++ {
				w.step(ctx)
			}
		})
	}
	wg.Wait()
}

// verifyConcurrency is the number of keys that are verified concurrently.
const verifyConcurrency = 8

// Verify reads every key and the bucket listing, and compares them with the ledger. The writers
// must be stopped.
func (l *Load) Verify(ctx context.Context, phase string) error { return l.verify(ctx, phase, 1) }

// VerifyRecent is like Verify, but skips most keys that have not changed since they were last read.
// It reads only a sample of those keys, because a long run would otherwise spend most of its time
// rereading them.
func (l *Load) VerifyRecent(ctx context.Context, phase string) error {
	return l.verify(ctx, phase, resampleOneIn)
}

// resampleOneIn sets the sampling rate of VerifyRecent, which rereads an unchanged key with
// probability 1/resampleOneIn.
const resampleOneIn = 20

func (l *Load) verify(ctx context.Context, phase string, sampleOneIn int) error {
	defer func(began time.Time) { l.verifyTime.Add(int64(time.Since(began))) }(time.Now())
	if l.fronts.waitHealthy(ctx) != nil {
		return fmt.Errorf("load: verify %s: no node is healthy: %w", phase, ctx.Err())
	}
	all := l.ledger.summarizeKeys(func(string) bool { return true })
	keys := make(chan string)
	errs := make(chan error, verifyConcurrency)
	var wg sync.WaitGroup
	for n := range verifyConcurrency {
		r := rand.New(rand.NewPCG(l.cfg.Seed, uint64(n)))
		wg.Go(func() {
			for key := range keys {
				if err := l.verifyKey(ctx, r, phase, key); err != nil {
					select {
					case errs <- err:
					default:
					}
				}
			}
		})
	}
	for key, known := range all {
		if !known.verified || known.uncertain || rand.IntN(sampleOneIn) == 0 {
			keys <- key
		}
	}
	close(keys)
	wg.Wait()
	select {
	case err := <-errs:
		return err
	default:
	}
	if err := l.verifyListing(ctx, phase, "", all); err != nil {
		return err
	}
	return l.Err()
}

// Err returns an error that lists the violations found so far, or nil if there are none.
func (l *Load) Err() error {
	wrong := l.ledger.Violations()
	if len(wrong) == 0 {
		return nil
	}
	slices.Sort(wrong)
	return errors.New(strings.Join(wrong[:min(len(wrong), 20)], "\n"))
}

func (l *Load) verifyKey(ctx context.Context, r *rand.Rand, phase, key string) error {
	var got state
	out := l.runWithRetry(ctx, "verify", r, nil, func(ctx context.Context, c *minio.Core) (err error) {
		got, err = l.ledger.readState(ctx, c, key)
		return err
	})
	if out.result != succeeded {
		return fmt.Errorf("verify %s: cannot read %s: %w", phase, key, out.err)
	}
	l.ledger.checkRead(phase, key, got)
	return nil
}

// verifyListing requests the keys with the given prefix from every healthy node, and checks that
// each listing is up to date.
func (l *Load) verifyListing(ctx context.Context, phase, prefix string, known map[string]keySummary) error {
	r := rand.New(rand.NewPCG(l.cfg.Seed, uint64(len(known))))
	for _, front := range l.fronts.healthy() {
		var listed map[string]bool
		list := func() outcome {
			return l.runWithRetry(ctx, "list", r, front, func(ctx context.Context, c *minio.Core) (err error) {
				listed, err = l.ledger.listKeys(ctx, c, prefix)
				return err
			})
		}
		out := list()
		for end := time.Now().Add(retryTimeout()); out.result == indeterminate && ctx.Err() == nil && time.Now().Before(end); out = list() {
			sleep(ctx, maxBackoff)
		}
		if out.result != succeeded {
			return fmt.Errorf("verify %s: cannot list objects through %s: %w", phase, front.Name, out.err)
		}
		l.ledger.checkListing(phase+" through "+front.Name, known, listed)
	}
	return nil
}
