package miniodisk

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// walkTimeout is the time after which a walk continues without a drive that yields no key.
	walkTimeout = time.Minute
	// maxWalkStall applies instead if the drive is indispensable. A hard disk can need minutes for a
	// directory with millions of entries.
	maxWalkStall = 30 * time.Minute
	// maxQueuedEntries and maxQueuedBytes limit how far each drive reads ahead.
	maxQueuedEntries = 256
	maxQueuedBytes   = 1 << 20
)

// cursor is the position of a walk on one drive.
type cursor struct {
	member  *member
	entries chan Entry // nil after the last entry
	queued  *semaphore.Weighted
	result  error // of Drive.Walk; valid once entries is closed

	head    Entry     // the next entry, unless its key is empty
	failure *metaFile // represents all remaining keys after the drive has failed
	problem Entry     // the outermost unreadable directory that the walk has reached last
}

func queueCost(e Entry) int64 { return min(int64(len(e.Meta)), maxQueuedBytes) }

func (v *Volume) startCursor(ctx context.Context, m *member, bucket, prefix, after string) *cursor {
	if m == nil {
		return &cursor{failure: &metaFile{err: v.openErr}}
	}
	entries := make(chan Entry, maxQueuedEntries)
	c := &cursor{member: m, entries: entries, queued: semaphore.NewWeighted(maxQueuedBytes)}
	go func() {
		defer close(entries)
		c.result = m.drive.Walk(ctx, bucket, prefix, after, func(e Entry) error {
			if e.Key <= after {
				return fmt.Errorf("%s lists %q after %q", m.drive.Name(), e.Key, after)
			}
			after = e.Key
			if err := c.queued.Acquire(ctx, queueCost(e)); err != nil {
				return err
			}
			select {
			case entries <- e:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
	}()
	return c
}

// fill waits until the cursor has a next entry, has finished or has failed. It reports false after
// a timeout.
func (c *cursor) fill(ctx context.Context, timeout time.Duration) bool {
	if c.head.Key != "" || c.entries == nil {
		return true
	}
	var expired <-chan time.Time
	if len(c.entries) == 0 {
		expired = time.After(timeout)
	}
	select {
	case c.head = <-c.entries:
		if c.queued.Release(queueCost(c.head)); c.head.Key == "" {
			c.finish(c.result)
		}
	case <-ctx.Done():
		c.finish(ctx.Err())
	case <-expired:
		return false
	}
	return true
}

func (c *cursor) finish(err error) {
	if c.entries = nil; err != nil {
		c.failure = &metaFile{err: unavailable(err)}
	}
}

// take returns the drive's metadata of a key that is not greater than the next entry.
func (c *cursor) take(key, dir string) *metaFile {
	hidden := c.problem.Key != "" && strings.HasPrefix(key, c.problem.Key)
	e := c.head
	switch {
	case e.Key == key:
		c.head = Entry{}
	case hidden:
		e = c.problem
	default:
		return c.failure
	}
	if e.Problem == "" {
		return newMetaFile(c.member, dir, e.Meta, false)
	}
	if !hidden && strings.HasSuffix(key, "/") {
		c.problem = e
	}
	return &metaFile{err: fmt.Errorf("%w: %s", ErrCorrupt, e.Problem)}
}

// fillCursors fills the cursors of a set. It fails if the remaining drives could miss a key.
func (s *erasureSet) fillCursors(ctx context.Context, cursors []*cursor) error {
	var late []*cursor
	for _, c := range cursors {
		if !c.fill(ctx, walkTimeout) {
			late = append(late, c)
		}
	}
	lost := func() (n int, cause error) {
		for _, c := range cursors {
			if c.failure != nil {
				n, cause = n+1, c.failure.err
			} else if c.member.info.Healing {
				n++
			}
		}
		return n, cause
	}
	timeout := slowRead
	if n, _ := lost(); s.canHide(n + len(late)) {
		timeout = maxWalkStall
	}
	for _, c := range late {
		if !c.fill(ctx, timeout) {
			c.finish(timeoutError{c.member})
		}
	}
	if n, cause := lost(); ctx.Err() == nil && s.canHide(n) {
		return cause
	}
	return ctx.Err()
}

// Walk calls fn, in S3 order, for each key that has the prefix and is greater than after. It fails
// rather than omit a key. A key that consists only of debris has no versions. A directory that too
// many drives cannot list appears as a key with a final slash and an error.
func (v *Volume) Walk(ctx context.Context, bucket, prefix, after string, fn func(*Key) error) error {
	if err := v.CheckComplete(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cursors := make([][]*cursor, len(v.sets))
	for i, s := range v.sets {
		for _, m := range s.members {
			cursors[i] = append(cursors[i], v.startCursor(ctx, m, bucket, prefix, after))
		}
	}
	for {
		var next string
		for i, s := range v.sets {
			if err := s.fillCursors(ctx, cursors[i]); err != nil {
				return fmt.Errorf("miniodisk: list bucket %q: %w", bucket, err)
			}
			for _, c := range cursors[i] {
				if c.head.Key != "" && (next == "" || c.head.Key < next) {
					next = c.head.Key
				}
			}
		}
		if next == "" {
			return nil
		}
		if err := fn(v.takeKey(ctx, cursors, bucket, next)); err != nil {
			return err
		}
	}
}

func (v *Volume) takeKey(ctx context.Context, cursors [][]*cursor, bucket, name string) *Key {
	var t tally
	dir := keyPath(bucket, name)
	for i, s := range v.sets {
		files := make([]*metaFile, len(s.members))
		for position, c := range cursors[i] {
			files[position] = c.take(name, dir)
		}
		t.add(s, files)
	}
	k := v.newKey(bucket, name, t)
	if t.outvoted && len(t.candidates) == 0 && k.Err == nil {
		// Confirm the absence, because a resumed walk does not repeat the problem at its start.
		return v.lookup(ctx, bucket, name)
	}
	k.findPlaintext(ctx)
	return k
}
