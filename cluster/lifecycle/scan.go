package lifecycle

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/bucket/filter"
	"holdfast/bucket/lifecycle"
	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// rulesDocument is the name of the bucket document that holds the lifecycle rules.
const rulesDocument = "lifecycle"

// eventsDocument is the name of the bucket document that holds the notification configuration.
const eventsDocument = "notification"

// replicationDocument is the name of the bucket document that holds the replication rules.
const replicationDocument = "replication"

const (
	// bucketPageSize is the number of buckets listed per query.
	bucketPageSize = 100
	// maxBucketAge is how long a cached bucket record may be used for lifecycle actions before it
	// must be fetched again.
	maxBucketAge = time.Second
	// maxBucketAttempts is the number of non-transient failures after which a bucket is skipped.
	maxBucketAttempts = 5
)

// groupScan holds the state of one group's scan. It is owned by one goroutine and shared only with
// that goroutine's key workers.
type groupScan struct {
	*Runner
	group   uint32
	resumed bool // the cursor has been loaded
	cursor  cursor

	saved    string // the cursor as last saved
	savedAt  time.Time
	revision uint64

	upcoming     []*metapb.Bucket // buckets still to visit, without their documents
	failures     int              // consecutive failures at failedCursor
	failedCursor string

	commands     atomic.Int64 // commands sent since the last call to throttle
	warnedBucket string       // last bucket logged by warnOnce; guarded by mu
}

// bucket is a cached bucket record with its parsed rules.
type bucket struct {
	*metapb.Bucket
	rules            *lifecycle.Config
	filtersByTag     bool // an enabled rule has a tag filter
	replicationRules []replication.Rule
	events           *notification.Config // nil if notifications are not configured

	mu        sync.Mutex
	fetchedAt time.Time
}

// scanBuckets scans all remaining buckets, and then marks the scan as complete.
func (w *groupScan) scanBuckets(ctx context.Context) error {
	if w.cursor.Done || w.cursor.BeganMs == 0 {
		w.cursor, w.warnedBucket = cursor{BeganMs: w.cfg.Now().UnixMilli()}, ""
	}
	w.upcoming = nil
	for {
		b, err := w.nextBucket(ctx)
		if err != nil {
			return err
		}
		if b == nil {
			break
		}
		if err := w.scanBucket(ctx, b); err != nil {
			return err
		}
	}
	w.cursor = cursor{BeganMs: w.cursor.BeganMs, Done: true}
	w.updateStats(func(s *Stats) { s.Walks, s.LastWalk = s.Walks+1, w.cfg.Now() })
	return w.saveCursor(ctx)
}

// nextBucket returns the unfinished bucket at the cursor, or else the next bucket with rules. It
// returns nil when no buckets remain.
func (w *groupScan) nextBucket(ctx context.Context) (*bucket, error) {
	if w.cursor.Phase != phaseDone {
		b, err := w.loadBucket(ctx, w.cursor.Bucket)
		if err != nil {
			return nil, err
		}
		if b != nil {
			if string(b.Id) != string(w.cursor.ID) { // the bucket was deleted and recreated
				w.startBucket(b)
			}
			return b, nil
		}
		w.finishBucket(w.cursor.Bucket)
	}
	for {
		for len(w.upcoming) > 0 {
			known := w.upcoming[0]
			w.upcoming = w.upcoming[1:]
			if w.isRuleless(known) {
				w.finishBucket(known.Name)
				continue
			}
			b, err := w.loadBucket(ctx, known.Name)
			switch {
			case err != nil:
				return nil, err
			case b != nil:
				w.startBucket(b)
				return b, nil
			}
			w.finishBucket(known.Name)
		}
		a, err := w.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListBuckets{
			ListBuckets: &metapb.ListBuckets{After: w.cursor.Bucket, Limit: bucketPageSize}}})
		if err != nil {
			return nil, err
		}
		if len(a.Buckets) == 0 {
			return nil, nil
		}
		w.upcoming = a.Buckets
	}
}

// startBucket moves the cursor to the start of b.
func (w *groupScan) startBucket(b *bucket) {
	w.cursor = cursor{BeganMs: w.cursor.BeganMs, Bucket: b.Name, ID: b.Id, Phase: phaseVersions}
}

func (w *groupScan) finishBucket(name string) {
	w.cursor = cursor{BeganMs: w.cursor.BeganMs, Bucket: name}
}

// scanBucket scans the rest of a bucket. It returns early if the bucket's settings change, so that
// nextBucket reloads them.
func (w *groupScan) scanBucket(ctx context.Context, b *bucket) error {
	for w.cursor.Phase != phaseDone {
		var err error
		if w.cursor.Phase == phaseVersions {
			err = w.scanVersions(ctx, b)
		} else {
			err = w.scanUploads(ctx, b)
		}
		switch {
		case err != nil:
			return w.handleScanError(ctx, b, err)
		case w.cursor.Phase == phaseVersions:
			w.cursor.Phase, w.cursor.Key = phaseUploads, ""
		default:
			w.finishBucket(b.Name)
		}
	}
	return nil
}

// handleScanError decides how to continue after an error in a bucket's scan. It returns the error
// if the scan should be retried from the cursor. After repeated non-transient failures it skips the
// bucket, so that one unreadable bucket cannot block the others.
func (w *groupScan) handleScanError(ctx context.Context, b *bucket, err error) error {
	switch {
	case errors.Is(err, errBucketChanged):
		return nil
	case kind.Is(err, kind.NoSuchBucket):
		w.finishBucket(b.Name)
		return nil
	case ctx.Err() != nil || errors.Is(err, errNotLeader) || isTransient(err):
		return err
	}
	if at := w.cursor.encode(); at != w.failedCursor {
		w.failures, w.failedCursor = 0, at
	}
	if w.failures++; w.failures < maxBucketAttempts {
		return err
	}
	w.updateStats(func(s *Stats) { s.Failed++ })
	w.cfg.Logger.Warn("cannot finish applying lifecycle rules to a bucket; the next scan will retry", "bucket", b.Name, "group", w.group, "error", err)
	w.finishBucket(b.Name)
	return nil
}

// loadBucket reads a bucket and parses its rules. It returns nil if the bucket does not exist or
// has no rule that deletes anything.
func (w *groupScan) loadBucket(ctx context.Context, name string) (*bucket, error) {
	now := w.cfg.Now()
	rec, err := w.fetchBucketRecord(ctx, name)
	if err != nil || rec == nil {
		return nil, err
	}
	var rules *lifecycle.Config
	if doc := rec.Documents[rulesDocument]; len(doc) > 0 {
		// A parse error is unexpected, because rules are validated before they are stored.
		if rules, err = lifecycle.Parse(string(doc)); err != nil {
			w.updateStats(func(s *Stats) { s.Failed++ })
			w.cfg.Logger.Warn("ignoring a bucket's unreadable lifecycle rules; set them again", "bucket", name, "error", err)
			return nil, nil
		}
	}
	if rules == nil || !rules.HasActiveRules() {
		w.markRuleless(rec)
		return nil, nil
	}
	byTags := slices.ContainsFunc(rules.Rules, func(r lifecycle.Rule) bool { return r.Enabled && len(r.Filter.Tags) > 0 })
	b := &bucket{Bucket: rec, rules: rules, filtersByTag: byTags, fetchedAt: now}
	if doc := rec.Documents[replicationDocument]; len(doc) > 0 {
		c, err := replication.Parse(string(doc))
		if err != nil { // assume that everything is replicated
			all, _ := filter.FromPrefix("")
			c = &replication.Config{Rules: []replication.Rule{{Enabled: true, Filter: all}}}
		}
		b.replicationRules = c.Rules
	}
	if doc := rec.Documents[eventsDocument]; len(doc) > 0 {
		if b.events, err = notification.Parse(string(doc)); err != nil {
			w.cfg.Logger.Warn("cannot parse a bucket's notification configuration, so expirations send no events; set it again", "bucket", name, "error", err)
		}
	}
	return b, nil
}

// fetchBucketRecord returns a bucket's record, or nil if the bucket does not exist or is being
// deleted.
func (w *groupScan) fetchBucketRecord(ctx context.Context, name string) (*metapb.Bucket, error) {
	a, err := w.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetBucket_{GetBucket_: &metapb.GetBucket{Name: name}}})
	switch {
	case kind.Is(err, kind.NoSuchBucket):
		return nil, nil
	case err != nil:
		return nil, err
	case len(a.Buckets) == 0 || a.Buckets[0].State != metapb.Bucket_ACTIVE:
		return nil, nil
	}
	return a.Buckets[0], nil
}

// checkBucketUnchanged returns errBucketChanged if the bucket's record has changed since it was
// loaded.
func (w *groupScan) checkBucketUnchanged(ctx context.Context, b *bucket) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := w.cfg.Now()
	if age := now.Sub(b.fetchedAt); age >= 0 && age < maxBucketAge {
		return nil
	}
	rec, err := w.fetchBucketRecord(ctx, b.Name)
	switch {
	case err != nil:
		return err
	case rec == nil || string(rec.Id) != string(b.Id) || rec.Revision != b.Revision:
		return errBucketChanged
	}
	b.fetchedAt = now
	return nil
}

// markRuleless records in the cache that the bucket has no rules at its current revision.
func (r *Runner) markRuleless(rec *metapb.Bucket) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ruleless) >= maxRuleless {
		clear(r.ruleless)
	}
	r.ruleless[string(rec.Id)] = rec.Revision
}

func (r *Runner) isRuleless(rec *metapb.Bucket) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	revision, ok := r.ruleless[string(rec.Id)]
	return ok && revision == rec.Revision
}
