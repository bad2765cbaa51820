package sites

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/minio/minio-go/v7"
)

// LagMonitor compares the replication lag that a site reports with the actual lag of the other
// site.
type Watch struct {
	From, To *Site
	// Reported returns the lag of To, as reported by From.
	Reported func(ctx context.Context) (time.Duration, error)
	// UnderTolerance and OverTolerance are how far the reported lag may be below or above the
	// actual lag.
	Short, Long time.Duration

	arrived int // number of leading versions in From's ledger that To has received
	looks   int
	longest time.Duration
	row     int // number of consecutive incorrect samples
	wrong   []string
}

// minBadStreak is the number of consecutive incorrect samples that counts as a failure. Brief
// errors are expected, because a group's backlog is not reported during a leader election.
const lasting = 3

// Run samples the lag every second until stop is closed.
func (w *Watch) Run(ctx context.Context, stop <-chan struct{}) error {
	for {
		if err := w.look(ctx); err != nil {
			return fmt.Errorf("measure the lag of %s: %w", w.To.Name, err)
		}
		select {
		case <-stop:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// sample measures the actual lag before and after fetching the reported lag, which must lie between
// the two values, within the tolerances.
func (w *Watch) look(ctx context.Context) error {
	most, err := w.truth(ctx)
	if err != nil {
		return err
	}
	reported, err := w.Reported(ctx)
	if err != nil {
		return nil // a node did not respond; skip this sample
	}
	least, err := w.truth(ctx)
	if err != nil {
		return err
	}
	w.looks++
	w.longest = max(w.longest, reported)
	if reported >= min(least, most)-w.Short && reported <= max(least, most)+w.Long {
		w.row = 0
	} else if w.row++; w.row >= lasting {
		w.wrong = append(w.wrong, fmt.Sprintf("%s was %s behind, but %s reported %s", w.To.Name, most.Round(time.Second), w.From.Name, reported.Round(time.Second)))
	}
	return nil
}

// actualLag returns the age of the oldest version that has not been replicated.
func (w *Watch) truth(ctx context.Context) (time.Duration, error) {
	r := rand.New(rand.NewPCG(uint64(w.arrived), 2))
	for {
		v, ok := w.From.Ledger.at(w.arrived)
		if !ok {
			return 0, nil
		}
		there, err := w.To.has(ctx, r, v)
		if err != nil {
			return 0, err
		}
		if !there {
			return time.Since(v.acked), nil
		}
		w.arrived++
	}
}

// hasVersion reports whether the version exists on the site.
func (s *Site) has(ctx context.Context, r *rand.Rand, v version) (bool, error) {
	err := s.ask(ctx, r, func(ctx context.Context, c *minio.Core) error {
		_, err := c.StatObject(ctx, s.Bucket, v.key, minio.StatObjectOptions{VersionID: v.id})
		return err
	})
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusNotFound:
		return false, nil
	case http.StatusMethodNotAllowed: // a delete marker
		return true, nil
	}
	return err == nil, err
}

// Result returns a summary of the samples. It returns an error if the reported lag was persistently
// incorrect or never reached minPeakLag.
func (w *Watch) Result(least time.Duration) (string, error) {
	said := fmt.Sprintf("the lag reported by %s was correct in %d samples and peaked at %s", w.From.Name, w.looks-len(w.wrong), w.longest.Round(time.Second))
	switch {
	case len(w.wrong) > 0:
		return said, fmt.Errorf("the reported lag was incorrect in %d of %d samples, for example: %s", len(w.wrong), w.looks, slices.MaxFunc(w.wrong, func(a, b string) int { return len(a) - len(b) }))
	case w.longest < least:
		return said, fmt.Errorf("%s reported a lag of at most %s, although the link was cut for longer", w.From.Name, w.longest)
	}
	return said, nil
}
