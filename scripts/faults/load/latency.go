package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
)

// LatencyProbe measures read latency on a dedicated set of objects.
type LatencyProbe struct {
	fronts         []*Front
	bucket, prefix string
	order          []int // read order; each object is read only once through each node, to avoid cache hits
}

// Latency summarizes the durations of individual reads.
type Latency struct {
	Reads    int
	P50, P99 time.Duration
}

func (l Latency) String() string {
	return fmt.Sprintf("p50 %.1f ms, p99 %.1f ms (%d reads)", float64(l.P50.Microseconds())/1000, float64(l.P99.Microseconds())/1000, l.Reads)
}

const (
	// probeObjects and probeObjectSize are the number and size of the probe's objects. The size is
	// above the limit for inline storage.
	probeObjects, probeObjectSize = 200, 64 << 10
	// probeReaders is the number of concurrent readers, and probeInterval is the delay after each
	// read.
	probeReaders, probeInterval = 4, 10 * time.Millisecond
	// minSamples is the number of reads needed for a meaningful 99th percentile.
	minSamples = 100
)

// NewLatencyProbe writes the probe's objects and returns the probe.
func NewLatencyProbe(ctx context.Context, fronts []*Front, bucket, prefix string, r *rand.Rand) (*LatencyProbe, error) {
	err := fronts[0].core.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
	if err != nil && minio.ToErrorResponse(err).Code != "BucketAlreadyOwnedByYou" {
		return nil, err
	}
	p := &LatencyProbe{fronts: fronts, bucket: bucket, prefix: prefix, order: r.Perm(probeObjects * len(fronts))}
	body := make([]byte, probeObjectSize)
	return p, runReaders(func(reader int) error {
		for n := reader; n < probeObjects; n += probeReaders {
			_, err := fronts[n%len(fronts)].core.Client.PutObject(ctx, bucket, p.objectKey(n), bytes.NewReader(body), probeObjectSize, minio.PutObjectOptions{})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (p *LatencyProbe) objectKey(n int) string { return fmt.Sprintf("%s/%03d", p.prefix, n) }

func runReaders(fn func(reader int) error) error {
	errs := make([]error, probeReaders)
	var all sync.WaitGroup
	for reader := range errs {
		all.Go(func() { errs[reader] = fn(reader) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// Measure reads objects for the given duration and returns the read latency. If it has fewer than
// minSamples samples by then, it continues until it has enough. It returns an error if any read
// fails.
func (p *LatencyProbe) Measure(ctx context.Context, duration time.Duration) (Latency, error) {
	end := time.Now().Add(duration)
	took := make([][]time.Duration, probeReaders)
	err := runReaders(func(reader int) error {
		for i := reader; i < len(p.order) && (i < minSamples || time.Now().Before(end)); i += probeReaders {
			began := time.Now()
			if err := p.read(ctx, p.order[i]); err != nil {
				return err
			}
			took[reader] = append(took[reader], time.Since(began))
			sleep(ctx, probeInterval)
		}
		return nil
	})
	if err != nil {
		return Latency{}, err
	}
	all := slices.Concat(took...)
	slices.Sort(all)
	return Latency{len(all), all[len(all)/2], all[len(all)*99/100]}, nil
}

func (p *LatencyProbe) read(ctx context.Context, index int) error {
	body, _, _, err := p.fronts[index%len(p.fronts)].core.GetObject(ctx, p.bucket, p.objectKey(index/len(p.fronts)), minio.GetObjectOptions{})
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(io.Discard, body)
	return err
}
