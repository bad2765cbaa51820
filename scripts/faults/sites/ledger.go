// Package sites writes to two clusters that replicate a bucket to each other, and checks that they
// converge.
//
//	Site        is one of the clusters
//	Ledger      records the versions that a site has acknowledged, in order
//	LagMonitor  compares the reported replication lag with the actual lag
//	Compare     compares all versions on both sites
package sites

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/load"
)

// Site is a cluster that holds the replicated bucket.
type Site struct {
	Name   string
	Fronts *load.Fronts
	Bucket string
	// AllowPending makes Compare accept versions whose replication status is PENDING or FAILED. Set
	// it if the other site has been down.
	AllowPending bool
	Ledger       Ledger
}

// Ledger records the versions that a site has acknowledged. It is safe for concurrent use.
type Ledger struct {
	mu      sync.Mutex
	all     []version
	retries int // number of requests that were retried
}

// version is an acknowledged object version or delete marker.
type version struct {
	key, id string
	started time.Time // when the request was sent
	acked   time.Time
	marker  bool
}

func (l *Ledger) add(v version) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, v)
}

// Count returns the number of acknowledged versions.
func (l *Ledger) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.all)
}

// versionAt returns the n-th acknowledged version, if it exists.
func (l *Ledger) versionAt(n int) (version, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n >= len(l.all) {
		return version{}, false
	}
	return l.all[n], true
}

// randomRecent picks a version at random from the 50 newest.
func (l *Ledger) randomRecent(r *rand.Rand) (version, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == 0 {
		return version{}, false
	}
	return l.all[len(l.all)-1-r.IntN(min(len(l.all), 50))], true
}

// maxAttempts is the maximum number of times a request is sent. If all attempts fail, the test run
// fails.
const maxAttempts = 60

// sendWithRetry retries a request until it succeeds or fails with a 4xx status. Each attempt uses a
// running node chosen at random.
func (s *Site) sendWithRetry(ctx context.Context, r *rand.Rand, send func(context.Context, *minio.Core) error) error {
	var err error
	for range maxAttempts {
		one, cancel := context.WithTimeout(ctx, 20*time.Second)
		err = send(one, s.Fronts.RandomRunning(r).Core())
		cancel()
		status := minio.ToErrorResponse(err).StatusCode
		if err == nil || status >= http.StatusBadRequest && status < http.StatusInternalServerError || ctx.Err() != nil {
			return err
		}
		s.Ledger.mu.Lock()
		s.Ledger.retries++
		s.Ledger.mu.Unlock()
		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(300 * time.Millisecond):
		}
	}
	return err
}
