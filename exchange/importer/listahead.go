package importer

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"holdfast/object"
)

// Parallel listing. A store lists one page at a time, and the switch refuses writes for as long as a
// listing takes. After the first pass, the local bucket has almost the same keys as the source, so its
// keys divide the source into ranges that can be listed concurrently.

const (
	// maxRangeVersions is the number of versions per range, and the number that a range buffers. Each
	// range lists up to a page more.
	maxRangeVersions = 10 * object.MaxListKeys
	// rangesAhead is the number of ranges that wait for their turn, each with its keys in memory.
	rangesAhead = 7
)

// A walkFunc calls fn in key order for each key that sorts after startAfter.
type walkFunc func(ctx context.Context, startAfter string, fn func(keyHistory) error) error

// A keyRange is a listing that runs in the background. It pauses after the first key beyond its end.
type keyRange struct {
	end    string // the last key of the range, or "" if the range has no end
	keys   chan keyHistory
	room   *semaphore.Weighted // limits the versions in keys
	err    error               // valid once keys is closed
	extend chan string         // resumes the listing with a new end
	cancel context.CancelFunc
}

func (r *keyRange) isBeyond(key string) bool { return r.end != "" && key > r.end }

// weight returns the share of a range's buffer that h takes.
func (h *keyHistory) weight() int64 { return int64(min(max(1, len(h.versions)), maxRangeVersions)) }

// next returns the next key, or false at the end of the listing.
func (r *keyRange) next() (keyHistory, bool) {
	h, ok := <-r.keys
	if ok {
		r.room.Release(h.weight())
	}
	return h, ok
}

func (r *keyRange) list(ctx context.Context, walk walkFunc, after, end string) {
	defer close(r.keys)
	r.err = walk(ctx, after, func(h keyHistory) error {
		if err := r.room.Acquire(ctx, h.weight()); err != nil {
			return err
		}
		r.keys <- h
		for end != "" && h.key > end && ctx.Err() == nil {
			select {
			case end = <-r.extend:
			case <-ctx.Done():
			}
		}
		return ctx.Err()
	})
}

// walkAhead is equivalent to walk, but lists several ranges concurrently. nextEnd returns their ends in
// ascending order, and then "".
//
// The pass deletes the local keys that a listing lacks. A range is therefore used only if it starts with
// the key that follows the previous range. Otherwise the previous listing continues.
func walkAhead(ctx context.Context, walk walkFunc, startAfter string, nextEnd func(context.Context) string, fn func(keyHistory) error) error {
	var listings sync.WaitGroup
	defer listings.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ranges := make(chan *keyRange, rangesAhead-1)
	listings.Go(func() {
		defer close(ranges)
		for after, last := startAfter, false; !last && ctx.Err() == nil; {
			from, end := after, nextEnd(ctx)
			own, stop := context.WithCancel(ctx)
			r := &keyRange{
				end: end, keys: make(chan keyHistory, maxRangeVersions), room: semaphore.NewWeighted(maxRangeVersions),
				extend: make(chan string, 1), cancel: stop,
			}
			listings.Go(func() { r.list(own, walk, from, end) })
			select {
			case ranges <- r:
			case <-ctx.Done():
			}
			after, last = end, end == ""
		}
	})
	current := <-ranges
	for current != nil {
		h, ok := current.next()
		if !ok {
			return current.err
		}
		for current != nil && current.isBeyond(h.key) {
			current, h = nextRange(current, <-ranges, h)
		}
		if current == nil {
			break
		}
		if err := fn(h); err != nil {
			return err
		}
	}
	return ctx.Err() // only cancellation ends the ranges early
}

// nextRange returns the listing that continues after current has returned h, which is beyond its end.
// It also returns that listing's version of h. It returns nil if next is nil.
func nextRange(current, next *keyRange, h keyHistory) (*keyRange, keyHistory) {
	if next == nil {
		return nil, h
	}
	if first, ok := next.next(); ok && first.key == h.key {
		current.cancel()
		return next, first
	}
	next.cancel()
	select { // replace an end that the listing has not read yet
	case <-current.extend:
	default:
	}
	current.end = next.end
	current.extend <- next.end
	return current, h
}

// nextRangeEnd skips at least the given number of versions, and returns the last key that it skipped.
// It returns "" at the end of the bucket, and after an error, which the pass's own listing reports.
func (l *localLister) nextRangeEnd(ctx context.Context, versions int) (key string) {
	for versions > 0 {
		h, err := l.peekVersions(ctx)
		if err != nil || len(h) == 0 {
			return ""
		}
		l.buffered, key, versions = l.buffered[len(h):], h[0].Key, versions-len(h)
	}
	return key
}
