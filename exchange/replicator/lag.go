package replicator

import (
	"context"
	"encoding/json"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/documents"
)

// Scans returns the scans of all buckets that have ever had replication rules.
func (s *Scanner) Scans(ctx context.Context) ([]Scan, error) { return LoadScans(ctx, s.cfg.Metadata) }

// LoadScans reads the scans of all buckets that have ever had replication rules.
func LoadScans(ctx context.Context, metadata documents.Querier) ([]Scan, error) {
	stored, _, err := documents.List(ctx, metadata, collection, 0)
	if err != nil {
		return nil, err
	}
	all := make([]Scan, len(stored))
	for i, d := range stored {
		if err := json.Unmarshal(d.Value, &all[i]); err != nil {
			return nil, kind.Wrap(kind.Corrupt, err, "invalid %s record %q", collection, d.Name)
		}
		all[i].revision = d.Revision
	}
	return all, nil
}

// LagStartTimes returns the time at which each target started to fall behind. It covers only
// targets with an unfinished scan, meaning a scan whose versions have not all been delivered. The
// outboxes track all other replication lag.
func LagStartTimes(scans []Scan) map[string]time.Time {
	all := map[string]time.Time{}
	for i := range scans {
		for _, store := range scans[i].Targets {
			if t, known := all[store]; scans[i].Delivered.IsZero() && (!known || scans[i].Since.Before(t)) {
				all[store] = scans[i].Since
			}
		}
	}
	return all
}

func (s *Scanner) recordLags(scans []Scan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lags = LagStartTimes(scans)
}

// Lags returns the replication lag of each target. It includes only the lag caused by scans that
// run on this node.
func (s *Scanner) Lags() map[string]time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]time.Duration{}
	for store, since := range s.lags {
		all[store] = s.cfg.Now().Sub(since)
	}
	return all
}
