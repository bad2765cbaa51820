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
const document = "lifecycle"

// eventsDocument is the name of the bucket document that holds the notification configuration.
const eventsDocument = "notification"

// replicationDocument is the name of the bucket document that holds the replication rules.
const replicationDocument = "replication"

const (
	// bucketPageSize is the number of buckets listed per query.
	bucketPage = 100
	// maxBucketAge is the maximum age of a cached bucket record when an action is based on it.
	maxAge = time.Second
	// maxBucketAttempts is the number of non-transient failures after which a bucket is skipped.
	maxTries = 5
)

// groupScan holds the state of one group's scan. It is owned by one goroutine and shared only with
// that goroutine's key workers.
type walk struct {
	*Runner
	group   uint32
	resumed bool // the cursor has been loaded
	at      cursor

	saved    string // the cursor as last saved
	savedAt  time.Time
	revision uint64

	ahead   []*metapb.Bucket // buckets still to visit, without their documents
	tries   int              // consecutive failures at failedCursor
	triedAt string

	acted      atomic.Int64 // commands sent since the last call to throttle
	complained string       // last bucket logged by warnOnce; guarded by mu
}

// bucket is a cached bucket record with its parsed rules.
type bucket struct {
	*metapb.Bucket
	rules  *lifecycle.Config
	byTags bool // an enabled rule has a tag filter
	copied []replication.Rule
	events *notification.Config // nil if notifications are not configured

	mu    sync.Mutex
	asked time.Time
}

// scanBuckets scans all remaining buckets, and then marks the scan as complete.
func (w *walk) buckets(ctx context.Context) error {
	if w.at.Done || w.at.BeganMs == 0 {
		w.at, w.complained = cursor{BeganMs: w.cfg.Now().UnixMilli()}, ""
	}
	w.ahead = nil
	for {
		b, err := w.next(ctx)
		if err != nil {
			return err
		}
		if b == nil {
			break
		}
		if err := w.bucket(ctx, b); err != nil {
			return err
		}
	}
	w.at = cursor{BeganMs: w.at.BeganMs, Done: true}
	w.count(func(s *Stats) { s.Walks, s.LastWalk = s.Walks+1, w.cfg.Now() })
	return w.save(ctx)
}

// nextBucket returns the unfinished bucket at the cursor, or else the next bucket with rules. It
// returns nil when no buckets remain.
func (w *walk) next(ctx context.Context) (*bucket, error) {
	if w.at.Phase != passed {
		b, err := w.load(ctx, w.at.Bucket)
		if err != nil {
			return nil, err
		}
		if b != nil {
			if string(b.Id) != string(w.at.ID) { // the bucket was deleted and recreated
				w.enter(b)
			}
			return b, nil
		}
		w.leave(w.at.Bucket)
	}
	for {
		for len(w.ahead) > 0 {
			known := w.ahead[0]
			w.ahead = w.ahead[1:]
			if w.isRuleless(known) {
				w.leave(known.Name)
				continue
			}
			b, err := w.load(ctx, known.Name)
			switch {
			case err != nil:
				return nil, err
			case b != nil:
				w.enter(b)
				return b, nil
			}
			w.leave(known.Name)
		}
		a, err := w.cfg.Metadata.Ask(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListBuckets{
			ListBuckets: &metapb.ListBuckets{After: w.at.Bucket, Limit: bucketPage}}})
		if err != nil {
			return nil, err
		}
		if len(a.Buckets) == 0 {
			return nil, nil
		}
		w.ahead = a.Buckets
	}
}

// startBucket moves the cursor to the start of b.
func (w *walk) enter(b *bucket) {
	w.at = cursor{BeganMs: w.at.BeganMs, Bucket: b.Name, ID: b.Id, Phase: versions}
}

func (w *walk) leave(name string) { w.at = cursor{BeganMs: w.at.BeganMs, Bucket: name} }

// scanBucket scans the rest of a bucket. It returns early if the bucket's settings change, so that
// nextBucket reloads them.
func (w *walk) bucket(ctx context.Context, b *bucket) error {
	for w.at.Phase != passed {
		var err error
		if w.at.Phase == versions {
			err = w.versions(ctx, b)
		} else {
			err = w.uploads(ctx, b)
		}
		switch {
		case err != nil:
			return w.stuck(ctx, b, err)
		case w.at.Phase == versions:
			w.at.Phase, w.at.Key = uploads, ""
		default:
			w.leave(b.Name)
		}
	}
	return nil
}

// handleScanError decides how to continue after an error in a bucket's scan. It returns the error
// if the scan should be retried from the cursor. After repeated non-transient failures it skips the
// bucket, so that one unreadable bucket cannot block the others.
func (w *walk) stuck(ctx context.Context, b *bucket, err error) error {
	switch {
	case errors.Is(err, errChanged):
		return nil
	case kind.Is(err, kind.NoSuchBucket):
		w.leave(b.Name)
		return nil
	case ctx.Err() != nil || errors.Is(err, errNotLed) || passing(err):
		return err
	}
	if at := w.at.text(); at != w.triedAt {
		w.tries, w.triedAt = 0, at
	}
	if w.tries++; w.tries < maxTries {
		return err
	}
	w.count(func(s *Stats) { s.Failed++ })
	w.cfg.Logger.Warn("cannot finish applying lifecycle rules to a bucket; the next scan will retry", "bucket", b.Name, "group", w.group, "error", err)
	w.leave(b.Name)
	return nil
}

// loadBucket reads a bucket and parses its rules. It returns nil if the bucket does not exist or
// has no rule that deletes anything.
func (w *walk) load(ctx context.Context, name string) (*bucket, error) {
	now := w.cfg.Now()
	rec, err := w.record(ctx, name)
	if err != nil || rec == nil {
		return nil, err
	}
	var rules *lifecycle.Config
	if doc := rec.Documents[document]; len(doc) > 0 {
		// unexpected, because rules are validated when stored
		if rules, err = lifecycle.Parse(string(doc)); err != nil {
			w.count(func(s *Stats) { s.Failed++ })
			w.cfg.Logger.Warn("ignoring a bucket's unreadable lifecycle rules; set them again", "bucket", name, "error", err)
			return nil, nil
		}
	}
	if rules == nil || !rules.Removes() {
		w.remember(rec)
		return nil, nil
	}
	byTags := slices.ContainsFunc(rules.Rules, func(r lifecycle.Rule) bool { return r.Enabled && len(r.Filter.Tags) > 0 })
	b := &bucket{Bucket: rec, rules: rules, byTags: byTags, asked: now}
	if doc := rec.Documents[replicationDocument]; len(doc) > 0 {
		c, err := replication.Parse(string(doc))
		if err != nil { // assume that everything is replicated
			all, _ := filter.OfPrefix("")
			c = &replication.Config{Rules: []replication.Rule{{Enabled: true, Filter: all}}}
		}
		b.copied = c.Rules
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
func (w *walk) record(ctx context.Context, name string) (*metapb.Bucket, error) {
	a, err := w.cfg.Metadata.Ask(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetBucket_{GetBucket_: &metapb.GetBucket{Name: name}}})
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
func (w *walk) fresh(ctx context.Context, b *bucket) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := w.cfg.Now()
	if age := now.Sub(b.asked); age >= 0 && age < maxAge {
		return nil
	}
	rec, err := w.record(ctx, b.Name)
	switch {
	case err != nil:
		return err
	case rec == nil || string(rec.Id) != string(b.Id) || rec.Revision != b.Revision:
		return errChanged
	}
	b.asked = now
	return nil
}

// markRuleless caches that the bucket has no rules at its current revision.
func (r *Runner) remember(rec *metapb.Bucket) {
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
