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
const hurry = 8

// processKeys applies the rules to the pending versions of keys, stopping at the first error. more
// indicates that the last key may have further versions on the next page.
func (w *walk) keys(ctx context.Context, keys []*keyWalk, more bool) error {
	var (
		mu     sync.Mutex
		next   int
		failed error
		all    sync.WaitGroup
	)
	take := func(err error) *keyWalk { // returns nil when finished or after an error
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
	if w.behind() {
		workers = hurry
	}
	for range workers {
		all.Go(func() {
			for k := take(nil); k != nil; {
				k = take(k.goOn(ctx, more && k == keys[len(keys)-1]))
			}
		})
	}
	all.Wait()
	return failed
}

// keyScan holds the scan state of one key. It is not safe for concurrent use.
type keyWalk struct {
	*walk
	b      *bucket
	key    string
	read   []*metapb.Entry // versions not yet evaluated, newest first
	newest *metapb.Entry   // current delete marker, evaluated after the key's last version
	since  time.Time       // modification time of the next newer version
	old    int64           // newer noncurrent versions that still exist
}

// processPending evaluates the pending versions. After the key's last version, it also evaluates
// the current delete marker if no other version remains.
func (k *keyWalk) goOn(ctx context.Context, more bool) error {
	for _, e := range k.read {
		if err := k.version(ctx, e); err != nil {
			return err
		}
	}
	k.read = nil
	if more || k.newest == nil || k.old > 0 {
		return nil
	}
	v := versionOf(k.newest)
	v.Sole = true
	_, err := k.judge(ctx, k.newest, &v)
	return err
}

func (k *keyWalk) version(ctx context.Context, e *metapb.Entry) error {
	v := versionOf(e)
	above := k.since
	k.since = v.Modified
	switch {
	case e.Latest && v.DeleteMarker:
		k.newest = e
		return nil
	case e.Latest:
		_, err := k.judge(ctx, e, &v)
		return err
	}
	v.NoncurrentSince, v.NewerNoncurrent = above, k.old
	gone, err := k.judge(ctx, e, &v)
	if !gone {
		k.old++
	}
	return err
}

func versionOf(e *metapb.Entry) lifecycle.Version {
	c := e.Current
	v := lifecycle.Version{Key: e.Key, Size: int64(c.GetSize()), DeleteMarker: c.GetDeleteMarker(), Modified: time.UnixMilli(c.GetModifiedMs()).UTC(), Current: e.Latest}
	if text := e.Details.GetTags(); text != "" {
		v.Tags, _ = tagging.ParseHeader(text) // unparsable tags match no tag filter
	}
	return v
}

// applyRules performs the action that is due for a version, if any, and reports whether the version
// is gone.
func (k *keyWalk) judge(ctx context.Context, e *metapb.Entry, v *lifecycle.Version) (gone bool, err error) {
	now := k.cfg.Now()
	d := k.b.rules.Evaluate(v, k.cfg.Day)
	if !d.Reached(now) {
		return false, nil
	}
	// keep the version until it has been replicated
	if e.Details.GetReplication() == replication.Pending && k.b.copies(v) {
		return false, nil
	}
	c := e.Current
	del, needs := &metapb.DeleteVersion{Versioning: k.b.Versioning}, uint32(0)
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
			if k.b.Versioning == metapb.Versioning_ENABLED {
				del.Order = metapb.Order_AFTER
			}
		}
		done = &tally.Expired
	case lifecycle.RemoveOld:
		del.VersionId, del.IfNoncurrent = c.VersionId, true
		done = &tally.Removed
	case lifecycle.RemoveMarker:
		del.VersionId = c.VersionId
		done = &tally.Markers
	default:
		return false, nil
	}
	if len(del.VersionId) > 0 && protected(e.Details, now) {
		k.count(func(s *Stats) { s.Locked++ })
		return false, nil
	}
	if k.b.byTags {
		del.IfTags = proto.String(e.Details.GetTags())
	}
	*done = 1
	cmd := &metapb.Command{NowMs: now.UnixMilli(), Needs: needs, Op: &metapb.Command_DeleteVersion{DeleteVersion: del}}
	outbox.Attach(cmd, k.b.outgoing(e.Key))
	return k.do(ctx, k.b, e.Key, cmd, tally)
}

// isReplicated reports whether an enabled replication rule covers v. A version left pending by a
// rule that no longer exists would otherwise be kept forever.
func (b *bucket) copies(v *lifecycle.Version) bool {
	return slices.ContainsFunc(b.copied, func(r replication.Rule) bool { return r.Enabled && r.Covers(v.Key, v.Size, v.Tags, v.DeleteMarker) })
}

// expirationEvents returns the event subscribers for the expiration of key, or nil if there are
// none.
func (b *bucket) outgoing(key string) *metapb.Outgoing {
	o := outbox.Outgoing(b.events, key, notification.LifecycleExpired, notification.LifecycleMarker)
	if o != nil {
		// the principal that AWS uses
		o.Source = &metapb.EventSource{Bucket: b.Name, BucketOwner: b.Owner, Region: b.Region, Principal: "s3.amazonaws.com"}
	}
	return o
}

// isLocked reports whether object lock is certain to prevent deleting the version. The state
// machine makes the final check.
func protected(m *metapb.Manifest, now time.Time) bool {
	return m.GetLegalHold() || m.GetRetention().GetMode() != metapb.Retention_NONE && now.UnixMilli() < m.GetRetention().GetUntilMs()
}
