// Package sites writes to two clusters that replicate a bucket to each other, and checks what becomes of it.
//
//	Site     one of the clusters
//	Ledger   versions that a site has acknowledged, in that order
//	Watch    compares the lag that a site reports with the versions that the other site lacks
//	Compare  compares all versions of both sites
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

// Site is a cluster with the bucket.
type Site struct {
	Name   string
	Fronts *load.Fronts
	Bucket string
	// Waits: the other site is gone, or was, so versions may wait for it.
	Waits  bool
	Ledger Ledger
}

// Ledger is safe for concurrent use.
type Ledger struct {
	mu   sync.Mutex
	all  []version
	asks int // requests that were not acknowledged, and sent again
}

// version is one that clients know to be stored.
type version struct {
	key, id string
	begun   time.Time // when it was sent
	acked   time.Time
	marker  bool
}

func (l *Ledger) add(v version) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, v)
}

// Count is how many versions were acknowledged.
func (l *Ledger) Count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.all)
}

// at is a version by its place.
func (l *Ledger) at(n int) (version, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n >= len(l.all) {
		return version{}, false
	}
	return l.all[n], true
}

// any is a version by chance, one of the newest mostly.
func (l *Ledger) any(r *rand.Rand) (version, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.all) == 0 {
		return version{}, false
	}
	return l.all[len(l.all)-1-r.IntN(min(len(l.all), 50))], true
}

// attempts is how often a request is sent before the run fails.
const attempts = 60

// ask sends a request to nodes that run, until one answers it or refuses it for good.
func (s *Site) ask(ctx context.Context, r *rand.Rand, do func(context.Context, *minio.Core) error) error {
	var err error
	for range attempts {
		one, cancel := context.WithTimeout(ctx, 20*time.Second)
		err = do(one, s.Fronts.Some(r).Core())
		cancel()
		refused := minio.ToErrorResponse(err).StatusCode
		if err == nil || refused >= http.StatusBadRequest && refused < http.StatusInternalServerError || ctx.Err() != nil {
			return err
		}
		s.Ledger.mu.Lock()
		s.Ledger.asks++
		s.Ledger.mu.Unlock()
		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(300 * time.Millisecond):
		}
	}
	return err
}
