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

// LagMonitor checks that the source site (From) correctly reports the replication lag of the
// destination site (To).
type LagMonitor struct {
	From, To *Site
	// Reported returns the replication lag that the source site reports.
	Reported func(ctx context.Context) (time.Duration, error)
	// The reported lag may be up to UnderTolerance below the actual lag, and up to OverTolerance
	// above it.
	UnderTolerance, OverTolerance time.Duration

	replicated int // index of the first version in From's ledger that To is not known to have
	samples    int
	longest    time.Duration
	badStreak  int // number of consecutive incorrect samples
	mismatches []string
}

// minBadStreak is the number of consecutive incorrect samples after which the check fails. A few
// incorrect samples are expected, because a group does not report its backlog during a leader
// election.
const minBadStreak = 3

// Run samples the lag every second until stop is closed.
func (m *LagMonitor) Run(ctx context.Context, stop <-chan struct{}) error {
	for {
		if err := m.sample(ctx); err != nil {
			return fmt.Errorf("measure the lag of %s: %w", m.To.Name, err)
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

// sample measures the actual lag, fetches the reported lag, and then measures the actual lag again.
// The reported lag is correct if it lies between the two measurements, within the tolerances.
func (m *LagMonitor) sample(ctx context.Context) error {
	most, err := m.actualLag(ctx)
	if err != nil {
		return err
	}
	reported, err := m.Reported(ctx)
	if err != nil {
		return nil // a node did not respond; skip this sample
	}
	least, err := m.actualLag(ctx)
	if err != nil {
		return err
	}
	m.samples++
	m.longest = max(m.longest, reported)
	if reported >= min(least, most)-m.UnderTolerance && reported <= max(least, most)+m.OverTolerance {
		m.badStreak = 0
	} else if m.badStreak++; m.badStreak >= minBadStreak {
		m.mismatches = append(m.mismatches, fmt.Sprintf("%s was %s behind, but %s reported %s", m.To.Name, most.Round(time.Second), m.From.Name, reported.Round(time.Second)))
	}
	return nil
}

// actualLag returns the age of the oldest version that has not been replicated.
func (m *LagMonitor) actualLag(ctx context.Context) (time.Duration, error) {
	r := rand.New(rand.NewPCG(uint64(m.replicated), 2))
	for {
		v, ok := m.From.Ledger.versionAt(m.replicated)
		if !ok {
			return 0, nil
		}
		there, err := m.To.hasVersion(ctx, r, v)
		if err != nil {
			return 0, err
		}
		if !there {
			return time.Since(v.acked), nil
		}
		m.replicated++
	}
}

// hasVersion reports whether the version exists on the site.
func (s *Site) hasVersion(ctx context.Context, r *rand.Rand, v version) (bool, error) {
	err := s.sendWithRetry(ctx, r, func(ctx context.Context, c *minio.Core) error {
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
func (m *LagMonitor) Result(minPeakLag time.Duration) (string, error) {
	summary := fmt.Sprintf("the lag reported by %s was correct in %d samples and peaked at %s", m.From.Name, m.samples-len(m.mismatches), m.longest.Round(time.Second))
	switch {
	case len(m.mismatches) > 0:
		return summary, fmt.Errorf("the reported lag was incorrect in %d of %d samples, for example: %s", len(m.mismatches), m.samples, slices.MaxFunc(m.mismatches, func(a, b string) int { return len(a) - len(b) }))
	case m.longest < minPeakLag:
		return summary, fmt.Errorf("%s reported a maximum lag of %s, which is too low for the duration of the outage", m.From.Name, m.longest)
	}
	return summary, nil
}
