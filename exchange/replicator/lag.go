package replicator

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// updateFromOutboxes updates s to reflect the state of its bucket's outboxes. It returns the number
// of queued versions and reports whether s changed.
func (s *Scan) updateFromOutboxes(outboxes []*metapb.Outbox, now time.Time) (queued uint64, changed bool) {
	oldest, dropped := now, false
	for _, box := range outboxes {
		if box.BucketName != s.Bucket || !slices.Contains(s.Targets, box.Target) {
			continue
		}
		queued += box.Next - box.First
		if t := time.UnixMilli(box.OldestMs).UTC(); box.OldestMs > 0 && t.Before(oldest) {
			oldest = t
		}
		dropped = dropped || box.DroppedMs > s.Began.UnixMilli()
	}
	switch {
	case dropped: // rescan the bucket to recover the dropped events
		since := s.Since
		if !s.Delivered.IsZero() || since.IsZero() {
			// Approximate the time of the first dropped event with the time of the oldest queued
			// event. The two are close, because drops are detected quickly.
			since = oldest
		}
		*s = Scan{Bucket: s.Bucket, Began: now, Since: since, Targets: s.Targets, History: s.history(), revision: s.revision}
		return queued, true
	case !s.Ended.IsZero() && s.Delivered.IsZero() && oldest.After(s.Ended):
		s.Delivered = now
		return queued, true
	}
	return queued, false
}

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
