package replicator

import (
	"context"
	"slices"

	"holdfast/bucket/replication"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// Reopening tracks the first phase of a scan that follows a rule change. This phase resets
// completed versions to PENDING if a new destination has not received them yet. Unlike enqueuing,
// it does not wait for the targets, so the status is correct even while a new target is offline.
type Reopening struct {
	// Known lists the destinations that received existing versions under the previous rules.
	Known []string `json:"known,omitempty"`
	After string   `json:"after,omitempty"` // all keys up to and including this one are done
}

// destinationName identifies the destination of a rule as TARGET/BUCKET.
func (br *bucketRules) destinationName(r *replication.Rule) string {
	return br.targetName(r) + "/" + r.Destination.BucketName()
}

// existingDestinations returns the destinations that receive a bucket's existing versions.
func (br *bucketRules) existingDestinations() (names []string) {
	for i := range br.config.Rules {
		if r := &br.config.Rules[i]; r.Enabled && r.ExistingObjects == replication.On {
			names = append(names, br.destinationName(r))
		}
	}
	return names
}

// currentRules returns the replication rules of a bucket, which may be empty.
func (s *Scanner) currentRules(ctx context.Context, bucket string) (bucketRules, error) {
	b, err := s.cfg.Store.HeadBucket(ctx, bucket)
	rules := bucketRules{config: new(replication.Config), defaultTarget: string(b.Documents[object.DocumentReplicaStore])}
	if doc := b.Documents[object.DocumentReplication]; err == nil && len(doc) > 0 {
		rules.config, err = replication.Parse(string(doc))
	}
	return rules, err
}

// newReopening returns the initial Reopening state for a scan that replaces the previous scan. It
// must be called before the new rules are stored.
func (s *Scanner) newReopening(ctx context.Context, previous *Scan) (*Reopening, error) {
	if previous.Reopening != nil { // the destinations of the current rules are still new
		return &Reopening{Known: previous.Reopening.Known}, nil
	}
	rules, err := s.currentRules(ctx, previous.Bucket)
	if err != nil {
		return nil, err
	}
	return &Reopening{Known: rules.existingDestinations()}, nil
}

// reopen advances scan.Reopening and saves the scan. It clears the field when the phase ends.
func (s *Scanner) reopen(ctx context.Context, scan *Scan) error {
	rules, err := s.currentRules(ctx, scan.Bucket)
	if err != nil {
		return err
	}
	added := slices.DeleteFunc(rules.existingDestinations(), func(name string) bool { return slices.Contains(scan.Reopening.Known, name) })
	at, more := &Scan{Bucket: scan.Bucket, After: scan.Reopening.After}, len(added) > 0
	for n := 0; more && n < maxPagesPerRound; n++ {
		var page []object.VersionEntry
		if page, more, err = s.nextPage(ctx, at); err != nil {
			return err
		}
		if err := s.reopenPage(ctx, scan.Bucket, rules, added, page); err != nil {
			return err
		}
	}
	if scan.Reopening.After = at.After; !more {
		scan.Reopening = nil
	}
	return s.save(ctx, scan)
}

func (s *Scanner) reopenPage(ctx context.Context, bucket string, rules bucketRules, added []string, page []object.VersionEntry) error {
	var updates []object.UpdateRequest
	err := s.statEach(ctx, bucket, page, func(e *object.VersionEntry, info *object.Info) {
		info.Key = e.Key
		if info.Replication == replication.Completed && slices.ContainsFunc(highestPriorityRules(rules, info), func(r *replication.Rule) bool {
			return slices.Contains(added, rules.destinationName(r)) && r.ExistingObjects == replication.On && shouldReplicate(r, info, eventExisting)
		}) {
			if isUntracked(info) && s.cfg.Store.TracksDeliveries() { // only the status shows that the version has replicas
				updates = append(updates, *deliveryUpdate(info, e.VersionID, map[string]metapb.Delivery{unknownDestinations: metapb.Delivery_OUTDATED}))
			}
			updates = append(updates, object.UpdateRequest{Key: e.Key, VersionID: e.VersionID, Replication: replication.Pending})
		}
	})
	if err != nil || len(updates) == 0 {
		return err
	}
	return s.cfg.Store.RecordReplicationStatus(ctx, bucket, updates)
}
