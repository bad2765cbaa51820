package replicator

import (
	"context"
	"slices"
	"time"

	"holdfast/object"
)

// maxFormerDestinations limits the size of a scan's record. A longer history starts anew.
const maxFormerDestinations = 100

// RuleHistory lists the destinations of a bucket's former rules. It stands in for the deliveries of
// versions that were replicated before release.Deliveries.
type RuleHistory struct {
	// Since is the time from which the history is complete. It is zero if the history reaches back to
	// the bucket's first rules.
	Since        time.Time `json:"since,omitzero"`
	Destinations []string  `json:"destinations,omitempty"`
	// Tracking is set once the cluster records deliveries. A version from before TrackingSince can have
	// replicas without a record, whatever its status.
	Tracking      bool      `json:"tracking,omitempty"`
	TrackingSince time.Time `json:"tracking_since,omitzero"`
}

// history returns the rule history of the scan's bucket. Release 0.4.0 kept none, but began a scan
// at every change of the rules, and ended it immediately only for the first rules of a bucket.
func (s *Scan) history() *RuleHistory {
	switch {
	case s.History != nil:
		return s.History
	case s.Ended.Equal(s.Began):
		return &RuleHistory{}
	}
	return &RuleHistory{Since: s.Began.Add(ruleGracePeriod)}
}

// nextHistory returns the rule history of a bucket whose rules are about to be replaced. previous is
// the bucket's last scan, or nil if there is none.
func (s *Scanner) nextHistory(ctx context.Context, bucket string, previous *Scan) (*RuleHistory, error) {
	rules, err := s.currentRules(ctx, bucket)
	if err != nil {
		return nil, err
	}
	if previous == nil && !rules.isActive() { // nothing has been replicated yet
		return &RuleHistory{Tracking: s.cfg.Store.TracksDeliveries()}, nil
	}
	var h RuleHistory
	if previous != nil {
		h = *previous.history()
	}
	if h.Destinations = rules.destinationsWith(&h); previous == nil || !rules.isActive() || len(h.Destinations) > maxFormerDestinations {
		h.Since, h.Destinations = s.cfg.Now().UTC().Add(ruleGracePeriod), nil
	}
	return &h, nil
}

// noteTracking records in scan that the cluster has begun to record deliveries. It reports whether
// scan has changed.
func (s *Scanner) noteTracking(scan *Scan) bool {
	h := scan.history()
	if h.Tracking || !s.cfg.Store.TracksDeliveries() {
		return false
	}
	scan.History, h.Tracking, h.TrackingSince = h, true, s.cfg.Now().UTC()
	return true
}

// predatesTracking reports whether a version can be older than the records of deliveries.
func (br *bucketRules) predatesTracking(info *object.Info) bool {
	return br.history == nil || !br.history.Tracking || info.Modified.Before(br.history.TrackingSince)
}

// isActive reports whether an enabled rule has a target. Only such rules begin a scan when they are
// saved, so the history lacks the rules that inactive rules have replaced.
func (br *bucketRules) isActive() bool {
	for i := range br.config.Rules {
		if r := &br.config.Rules[i]; r.Enabled && br.targetName(r) != "" {
			return true
		}
	}
	return false
}

// destinationsWith returns the destinations of all rules, including disabled ones, and those in h.
func (br *bucketRules) destinationsWith(h *RuleHistory) []string {
	names := slices.Clone(h.Destinations)
	for i := range br.config.Rules {
		names = append(names, br.destinationName(&br.config.Rules[i]))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// possibleDestinations returns every destination that a version can have been sent to, or nil if the
// history does not reach back to the version.
func (br *bucketRules) possibleDestinations(info *object.Info) []string {
	if br.history == nil || !br.isActive() || info.Modified.Before(br.history.Since) {
		return nil
	}
	return br.destinationsWith(br.history)
}
