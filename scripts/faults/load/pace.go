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
type Reads struct {
	fronts         []*Front
	bucket, prefix string
	order          []int // each object and node pair occurs once, to avoid cache hits
}

// Latency summarizes the durations of individual reads.
type Pace struct {
	Reads    int
	P50, P99 time.Duration
}

func (p Pace) String() string {
	return fmt.Sprintf("p50 %.1f ms, p99 %.1f ms (%d reads)", float64(p.P50.Microseconds())/1000, float64(p.P99.Microseconds())/1000, p.Reads)
}

const (
	// probeObjects and probeObjectSize are the number and size of the probe's objects. They are too
	// large to be stored inline.
	paceObjects, paceBytes = 200, 64 << 10
	// probeReaders is the number of concurrent readers, and probeInterval is the delay after each
	// read.
	paceReaders, pacePause = 4, 10 * time.Millisecond
	// minSamples is the number of reads needed for a meaningful 99th percentile.
	leastReads = 100
)

// NewLatencyProbe writes the probe's objects and returns the probe.
func NewReads(ctx context.Context, fronts []*Front, bucket, prefix string, r *rand.Rand) (*Reads, error) {
	err := fronts[0].core.MakeBucket(ctx, bucket, minio.MakeBucketOptions{})
	if err != nil && minio.ToErrorResponse(err).Code != "BucketAlreadyOwnedByYou" {
		return nil, err
	}
	p := &Reads{fronts: fronts, bucket: bucket, prefix: prefix, order: r.Perm(paceObjects * len(fronts))}
	body := make([]byte, paceBytes)
	return p, atOnce(func(reader int) error {
		for n := reader; n < paceObjects; n += paceReaders {
			_, err := fronts[n%len(fronts)].core.Client.PutObject(ctx, bucket, p.name(n), bytes.NewReader(body), paceBytes, minio.PutObjectOptions{})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (p *Reads) name(n int) string { return fmt.Sprintf("%s/%03d", p.prefix, n) }

func atOnce(do func(reader int) error) error {
	errs := make([]error, paceReaders)
	var all sync.WaitGroup
	for reader := range errs {
		all.Go(func() { errs[reader] = do(reader) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// Measure reads for the given duration, or longer until it has minSamples samples. It fails if any
// read fails.
func (p *Reads) Measure(ctx context.Context, lasting time.Duration) (Pace, error) {
	end := time.Now().Add(lasting)
	took := make([][]time.Duration, paceReaders)
	err := atOnce(func(reader int) error {
		for i := reader; i < len(p.order) && (i < leastReads || time.Now().Before(end)); i += paceReaders {
			began := time.Now()
			if err := p.read(ctx, p.order[i]); err != nil {
				return err
			}
			took[reader] = append(took[reader], time.Since(began))
			wait(ctx, pacePause)
		}
		return nil
	})
	if err != nil {
		return Pace{}, err
	}
	all := slices.Concat(took...)
	slices.Sort(all)
	return Pace{len(all), all[len(all)/2], all[len(all)*99/100]}, nil
}

func (p *Reads) read(ctx context.Context, pair int) error {
	body, _, _, err := p.fronts[pair%len(p.fronts)].core.GetObject(ctx, p.bucket, p.name(pair/len(p.fronts)), minio.GetObjectOptions{})
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(io.Discard, body)
	return err
}
