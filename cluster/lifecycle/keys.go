package lifecycle

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"holdfast/bucket/lifecycle"
	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/bucket/tagging"
	"holdfast/cluster/outbox"
	"holdfast/internal/id"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
)

// catchUpWorkers is the number of keys processed concurrently in an overdue scan. The workers spend
// nearly all their time waiting for commits.
const catchUpWorkers = 8

// processKeys applies the rules to the pending versions of each key, and stops at the first error.
// If truncated is set, the last key may have more versions on the next page.
func (g *groupScan) processKeys(ctx context.Context, keys []*keyScan, truncated bool) error {
	var (
		mu     sync.Mutex
		next   int
		failed error
		wg     sync.WaitGroup
	)
	nextKey := func(err error) *keyScan { // returns nil when finished or after an error
		mu.Lock()
		defer mu.Unlock()
		if failed == nil {
			failed = err
		}
		if failed != nil || next == len(keys) {
			return nil
		}
		next++
		return keys[next-1]
	}
	workers := 1
	if g.isOverdue() {
		workers = catchUpWorkers
	}
	for range workers {
		wg.Go(func() {
			for k := nextKey(nil); k != nil; {
				k = nextKey(k.processPending(ctx, truncated && k == keys[len(keys)-1]))
			}
		})
	}
	wg.Wait()
	return failed
}

// keyScan holds the scan state of one key. It is not safe for concurrent use.
type keyScan struct {
	*groupScan
	bucket          *bucket
	key             string
	pending         []*metapb.Entry // versions not yet evaluated, newest first
	latestMarker    *metapb.Entry   // current delete marker, evaluated after the key's last version
	successorTime   time.Time       // modification time of the next newer version
	newerNoncurrent int64           // number of newer noncurrent versions that still exist
}

// processPending evaluates the rules for the key's pending versions. After the last version, if the
// current delete marker is all that remains of the key, it also evaluates the rules for that
// marker.
func (k *keyScan) processPending(ctx context.Context, truncated bool) error {
	for _, e := range k.pending {
		if err := k.processVersion(ctx, e); err != nil {
			return err
		}
	}
	k.pending = nil
	if truncated || k.latestMarker == nil || k.newerNoncurrent > 0 {
		return nil
	}
	v := versionFromEntry(k.latestMarker)
	v.OnlyVersion = true
	_, err := k.applyRules(ctx, k.latestMarker, &v)
	return err
}

func (k *keyScan) processVersion(ctx context.Context, e *metapb.Entry) error {
	v := versionFromEntry(e)
	above := k.successorTime
	k.successorTime = v.Modified
	switch {
	case e.Latest && v.DeleteMarker:
		k.latestMarker = e
		return nil
	case e.Latest:
		_, err := k.applyRules(ctx, e, &v)
		return err
	}
	v.NoncurrentSince, v.NewerNoncurrent = above, k.newerNoncurrent
	gone, err := k.applyRules(ctx, e, &v)
	if !gone {
		k.newerNoncurrent++
	}
	return err
}

func versionFromEntry(e *metapb.Entry) lifecycle.Version {
	c := e.Current
	v := lifecycle.Version{Key: e.Key, Size: int64(c.GetSize()), DeleteMarker: c.GetDeleteMarker(), Modified: time.UnixMilli(c.GetModifiedMs()).UTC(), Current: e.Latest}
	if text := e.Details.GetTags(); text != "" {
		v.Tags, _ = tagging.ParseHeader(text) // unparsable tags match no tag filter
	}
	return v
}

// applyRules performs the action that is due for a version, if any, and reports whether the version
// was deleted.
func (k *keyScan) applyRules(ctx context.Context, e *metapb.Entry, v *lifecycle.Version) (deleted bool, err error) {
	now := k.cfg.Now()
	d := k.bucket.rules.Evaluate(v, k.cfg.Day)
	if !d.IsDue(now) {
		return false, nil
	}
	// keep the version until it has been replicated
	if e.Details.GetReplication() == replication.Pending && k.bucket.matchesReplicationRule(v) {
		return false, nil
	}
	c := e.Current
	del, needs := &metapb.DeleteVersion{Versioning: k.bucket.Versioning}, uint32(0)
	var done *int64
	tally := &Stats{}
	switch d.Action {
	case lifecycle.Expire:
		marker, err := id.Random[id.Version](k.cfg.Rand)
		if err != nil {
			return false, err
		}
		del.MarkerId, del.Condition = marker[:], &metapb.Condition{IfVersion: c.VersionId}
		if k.cfg.Level() >= release.Replication {
			del.Replication, needs = replication.Expired, uint32(release.Replication)
			if k.bucket.Versioning == metapb.Versioning_ENABLED {
				del.Order = metapb.Order_AFTER
			}
		}
		done = &tally.Expired
	case lifecycle.RemoveNoncurrent:
		del.VersionId, del.IfNoncurrent = c.VersionId, true
		done = &tally.Removed
	case lifecycle.RemoveMarker:
		del.VersionId = c.VersionId
		done = &tally.Markers
	default:
		return false, nil
	}
	if len(del.VersionId) > 0 && isLocked(e.Details, now) {
		k.updateStats(func(s *Stats) { s.Locked++ })
		return false, nil
	}
	if k.bucket.filtersByTag {
		del.IfTags = proto.String(e.Details.GetTags())
	}
	*done = 1
	cmd := &metapb.Command{NowMs: now.UnixMilli(), Needs: needs, Op: &metapb.Command_DeleteVersion{DeleteVersion: del}}
	outbox.Attach(cmd, k.bucket.expirationEvents(e.Key))
	return k.applyAction(ctx, k.bucket, e.Key, cmd, tally)
}

// matchesReplicationRule reports whether an enabled replication rule covers v. Versions are kept
// while their replication is pending. Without this check, a pending version would be kept forever
// if its replication rule were removed.
func (b *bucket) matchesReplicationRule(v *lifecycle.Version) bool {
	return slices.ContainsFunc(b.replicationRules, func(r replication.Rule) bool { return r.Enabled && r.Matches(v.Key, v.Size, v.Tags, v.DeleteMarker) })
}

// expirationEvents returns the targets to notify when key expires, or nil if there are none.
func (b *bucket) expirationEvents(key string) *metapb.Outgoing {
	o := outbox.MatchSubscribers(b.events, key, notification.LifecycleExpired, notification.LifecycleMarker)
	if o != nil {
		// AWS reports this principal in lifecycle events.
		o.Source = &metapb.EventSource{Bucket: b.Name, BucketOwner: b.Owner, Region: b.Region, Principal: "s3.amazonaws.com"}
	}
	return o
}

// isLocked reports whether object lock will definitely prevent the version from being deleted. The
// authoritative check is made by the state machine.
func isLocked(m *metapb.Manifest, now time.Time) bool {
	return m.GetLegalHold() || m.GetRetention().GetMode() != metapb.Retention_NONE && now.UnixMilli() < m.GetRetention().GetUntilMs()
}
