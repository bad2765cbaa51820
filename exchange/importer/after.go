package importer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holdfast/exchange/client"
	"holdfast/internal/kind"
	"holdfast/object"
)

// countPauseFactor limits the cost of counting stubs: the pause between two counts is at least this
// many times as long as the last count took.
const countShare = 20

// backfillBucket does the work that remains for a bucket after the switch: it runs any requested
// verification and copies data that is still at the source.
func (r *run) after(ctx context.Context, job *Job, m *Moved) error {
	c, err := r.copier(ctx, job, m)
	if kind.Is(err, kind.NoSuchBucket) {
		m.Notes, m.Left, m.Waiting = []string{"a client deleted the local bucket after the switch"}, &Left{Counted: time.Now().UTC()}, ""
		m.uncompared(job)
		r.note(ctx, m)
		return nil
	}
	if err != nil {
		return err
	}
	if m.unverified(job) {
		err := r.bucket(ctx, job, m)
		if client.IsCode(err, "NoSuchBucket") {
			m.uncompared(job, Failure{Reason: "the bucket no longer exists at the source"})
			r.note(ctx, m)
			err = nil
		}
		if err != nil {
			return err
		}
	}
	if m.Left.None() {
		return nil
	}
	m.Waiting = ""
	began := time.Now()
	left, err := countAway(ctx, c.to, c.bucket)
	r.counting += time.Since(began)
	if err != nil {
		return err
	}
	report := func(l Left) {
		m.Left = &l
		r.note(ctx, m)
	}
	report(left)
	if left.Versions == 0 {
		return nil
	}
	return c.bring(ctx, job.Parallel, left, report)
}

// abortVerification marks a pending verification as finished when the bucket has been deleted on
// either side.
func (m *Moved) uncompared(job *Job, why ...Failure) {
	if !m.unverified(job) {
		return
	}
	m.Now = m.next(job)
	m.Now.Ended, m.Now.Failed, m.Now.Failures = m.Now.Began, int64(len(why)), why
	last := m.Now
	m.Last, m.Verified, m.Differs = &last, &last, nil
}

// IsEmpty reports whether a count has confirmed that no data remains at the source.
func (l *Left) None() bool { return l != nil && l.Versions+l.Customer == 0 }

// waitForNextBackfill returns true immediately if all data has been copied. Otherwise it waits
// until the next backfill round is due and returns false.
func (r *run) rested(ctx context.Context, source string) (done bool) {
	pause := max(r.i.cfg.Rest, countShare*r.counting)
	r.counting = 0
	moved, err := r.i.moved(ctx, source)
	if err != nil {
		r.rest(ctx, pause)
		return false
	}
	done = true
	for _, m := range moved {
		done = done && m.Left.None()
	}
	if !done {
		r.rest(ctx, pause)
	}
	return done
}

// backfill copies the data of all stubs, except for SSE-C objects, which cannot be read without the
// client's key.
func (c *copier) bring(ctx context.Context, parallel int, left Left, report func(Left)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	b := &bringing{copier: c, report: report, slots: make(chan struct{}, parallel), stop: cancel, left: left}
	err := away(ctx, c.to, c.bucket, func(e *object.VersionEntry) {
		if !e.Customer {
			b.start(ctx, e)
		}
	})
	b.running.Wait()
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	report(b.left)
	return err
}

// countStubs counts the versions of a bucket whose data is still at the source.
func countAway(ctx context.Context, here Engine, bucket string) (left Left, err error) {
	err = away(ctx, here, bucket, func(e *object.VersionEntry) {
		if e.Customer {
			left.Customer++
			return
		}
		left.Versions++
		left.Bytes += e.Size
	})
	left.Counted = time.Now().UTC()
	return left, err
}

// forEachStub calls fn for each version whose data is still at the source.
func away(ctx context.Context, engine Engine, bucket string, use func(*object.VersionEntry)) error {
	here := &shelf{engine: engine, bucket: bucket}
	for {
		versions, err := here.next(ctx)
		if err != nil || len(versions) == 0 {
			return err
		}
		here.read = here.read[len(versions):]
		for i := range versions {
			if versions[i].Away {
				use(&versions[i])
			}
		}
	}
}

// backfiller copies the data of several stubs concurrently.
type bringing struct {
	*copier
	slots   chan struct{}
	running sync.WaitGroup
	stop    context.CancelCauseFunc
	report  func(Left)

	mu     sync.Mutex
	left   Left
	stored time.Time
}

func (b *bringing) start(ctx context.Context, e *object.VersionEntry) {
	select {
	case b.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	b.running.Go(func() {
		defer func() { <-b.slots }()
		err := b.one(ctx, e)
		if errors.Is(err, client.ErrAway) && !b.from.unreadable(ctx, err) || ctx.Err() != nil {
			b.stop(err)
			return
		}
		b.done(e, err)
	})
}

func (b *bringing) one(ctx context.Context, e *object.VersionEntry) error {
	away, err := b.to.Away(ctx, b.bucket, e.Key, e.Identity)
	if err != nil || away == nil {
		if kind.Is(err, kind.NoSuchVersion) || kind.Is(err, kind.NoSuchKey) {
			err = nil
		}
		return err
	}
	return b.fill(ctx, versionOf(away), &copied{})
}

// recordResult updates the progress with the result of one copy. A version that failed still counts
// as remaining.
func (b *bringing) done(e *object.VersionEntry, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case err == nil:
		b.left.Versions--
		b.left.Bytes -= e.Size
	case len(b.left.Failures) < maxFailures:
		b.left.Failures = append(slices.Clip(b.left.Failures), Failure{Key: e.Key, Reason: err.Error()})
	}
	if now := time.Now(); now.Sub(b.stored) >= saveEvery {
		b.stored = now
		b.report(b.left)
	}
}

// sourceVersion returns the source version that a local stub refers to.
func versionOf(v *object.AwayVersion) *version {
	return &version{Key: v.Key, Name: v.Origin.Version, ID: v.ID, Null: v.Null, ETag: v.ETag, Size: v.Size}
}
