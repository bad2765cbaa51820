package importer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"holdfast/exchange/client"
	"holdfast/object"
)

const (
	// maxParallel is the maximum number of keys that are copied concurrently.
	maxParallel = 64
	// saveInterval is how often the progress of a pass is saved.
	saveEvery = 5 * time.Second
	// maxFailures is the maximum number of failures per pass that are recorded in detail.
	maxFailures = 20
)

// runPass synchronizes a bucket with the source and calls report periodically. It resumes after the
// key p.After and clears p.After on success.
func (c *copier) pass(ctx context.Context, p *Pass, parallel int, report func(Pass)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := &walk{copier: c, pass: p, report: report, slots: make(chan struct{}, parallel), stop: cancel}
	here := &shelf{engine: c.to, bucket: c.bucket, after: p.After}
	err := c.from.histories(ctx, c.bucket, p.After, func(h history) error {
		gone, held, err := here.upTo(ctx, h.key)
		if err != nil {
			return err
		}
		for _, g := range gone {
			w.start(ctx, history{key: g[0].Key}, g)
		}
		w.start(ctx, h, held)
		return context.Cause(ctx)
	})
	if err == nil { // handle local keys that sort after the source's last key
		var gone [][]object.VersionEntry
		if gone, _, err = here.upTo(ctx, ""); err == nil {
			for _, g := range gone {
				w.start(ctx, history{key: g[0].Key}, g)
			}
		}
	}
	w.running.Wait()
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	if err == nil {
		p.After = ""
	}
	report(*p)
	return err
}

// passRunner copies keys concurrently and tracks the key up to which all of them are done.
type walk struct {
	*copier
	slots   chan struct{}
	running sync.WaitGroup
	stop    context.CancelCauseFunc
	report  func(Pass)

	mu     sync.Mutex
	pass   *Pass
	order  []*underWay // in the order they were started
	stored time.Time
}

type underWay struct {
	key  string
	done bool
}

// start waits for a free slot and then copies a key in the background.
func (w *walk) start(ctx context.Context, h history, held []object.VersionEntry) {
	select {
	case w.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	u := &underWay{key: h.key}
	w.mu.Lock()
	w.order = append(w.order, u)
	w.mu.Unlock()
	w.running.Go(func() {
		defer func() { <-w.slots }()
		out := w.key(ctx, h, held)
		// abort the pass; the job later resumes at this key
		if errors.Is(out.err, client.ErrAway) && !w.from.unreadable(ctx, out.err) || ctx.Err() != nil {
			w.stop(out.err)
			return
		}
		w.finish(u, &h, &out)
	})
}

func (w *walk) finish(u *underWay, h *history, out *copied) {
	w.mu.Lock()
	defer w.mu.Unlock()
	u.done = true
	for len(w.order) > 0 && w.order[0].done {
		w.pass.After = w.order[0].key
		w.order = w.order[1:]
	}
	w.pass.add(h, out)
	if now := time.Now(); now.Sub(w.stored) >= saveEvery {
		w.stored = now
		w.report(*w.pass)
	}
}

// localLister iterates over the versions of a local bucket in step with the source listing.
type shelf struct {
	engine  Engine
	bucket  string
	after   string // key marker
	version string // version marker, because a page can end within a key
	ended   bool
	read    []object.VersionEntry
}

// advanceTo consumes the listing up to and including key. It returns the versions of the preceding
// keys, grouped by key, and the versions of key itself, all oldest first. An empty key consumes the
// rest of the listing.
func (s *shelf) upTo(ctx context.Context, key string) (before [][]object.VersionEntry, same []object.VersionEntry, err error) {
	for {
		h, err := s.next(ctx)
		switch {
		case err != nil:
			return nil, nil, err
		case len(h) == 0 || key != "" && h[0].Key > key:
			return before, nil, nil
		}
		s.read = s.read[len(h):]
		slices.Reverse(h)
		if h[0].Key == key {
			return before, h, nil
		}
		before = append(before, h)
	}
}

// peekKey returns the versions of the next key, newest first, without consuming them.
func (s *shelf) next(ctx context.Context) ([]object.VersionEntry, error) {
	for {
		n := slices.IndexFunc(s.read, func(e object.VersionEntry) bool { return e.Key != s.read[0].Key })
		if n > 0 {
			return s.read[:n:n], nil
		}
		if s.ended {
			return s.read, nil
		}
		page, err := s.engine.ListVersions(ctx, object.ListVersionsRequest{Bucket: s.bucket, KeyAfter: s.after, VersionAfter: s.version, Limit: object.MaxListKeys})
		if err != nil {
			return nil, err
		}
		s.ended = !page.More
		if n := len(page.Entries); n > 0 {
			s.after, s.version = page.Entries[n-1].Key, page.NextVersion
		}
		s.read = append(slices.Clone(s.read), page.Entries...)
	}
}
