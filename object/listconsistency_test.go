package object

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"holdfast/internal/kind"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/proto/metapb"
)

var (
	listingSeed   = flag.Uint64("listing.seed", 1, "random seed for the listing consistency test")
	listingWrites = flag.Int("listing.writes", 150, "number of writes per writer in the listing consistency test")
)

// keyWriter modifies its own set of keys and records each change in the history.
type keyWriter struct {
	f    *testCluster
	d    *history
	rand *rand.Rand
	keys []string
}

// changeRandomKey modifies a random key through a random node.
func (w *keyWriter) changeRandomKey(t *testing.T) {
	key := w.keys[w.rand.IntN(len(w.keys))]
	e := w.f.nodes[w.rand.IntN(len(w.f.nodes))].process.Load()
	for e.ctx.Err() != nil { // skip nodes that are down, which a client could not reach
		e = w.f.nodes[w.rand.IntN(len(w.f.nodes))].process.Load()
	}
	b := w.d.keys[key]
	if b.indeterminate {
		return
	}
	var alive []int // indexes of the versions that still exist
	for i := range b.versions {
		if b.versions[i].deleted[0] == never {
			alive = append(alive, i)
		}
	}
	begin := w.d.tick()
	var err error
	made, gone := "", -1
	switch n := w.rand.IntN(10); {
	case n < 6 || len(alive) == 0:
		body := []byte(fmt.Sprint(key, begin))
		var r PutResult
		r, err = e.Put(e.ctx, PutRequest{Bucket: "b", Key: key, Body: bytes.NewReader(body), Size: int64(len(body))})
		made = r.VersionID + " " + r.ETag
	case n < 8:
		var r DeleteResult
		r, err = e.Delete(e.ctx, DeleteRequest{Bucket: "b", Key: key})
		made = r.VersionID + " "
	default:
		gone = alive[w.rand.IntN(len(alive))]
		_, err = e.Delete(e.ctx, DeleteRequest{Bucket: "b", Key: key, VersionID: b.versions[gone].version})
	}
	b.recordChange(t, [2]int64{begin, w.d.tick()}, made, gone, err)
}

// recordChange records the creation or deletion of a version.
func (h *keyHistory) recordChange(t *testing.T, when [2]int64, created string, deleted int, err error) {
	switch {
	case err != nil:
		h.indeterminate = true
		if k := kind.Of(err); k != kind.Timeout && k != kind.Unavailable && k != kind.Canceled && k != kind.Unknown {
			t.Errorf("unexpected error: %v", err)
		}
		return
	case deleted >= 0:
		h.versions[deleted].deleted = when
	default:
		l := versionLifetime{created: when, deleted: [2]int64{never, never}}
		_, _ = fmt.Sscan(created, &l.version, &l.etag)
		h.versions = append(h.versions, l)
	}
	current := ""
	for _, l := range h.versions {
		if l.deleted[0] == never {
			current = l.etag
		}
	}
	h.states = append(h.states, keyState{when[0], when[1], current})
}

// lister repeatedly lists the bucket through one node and keeps the pages.
type lister struct {
	n        *testNode
	d        *history
	rand     *rand.Rand
	plain    []*plainPage
	versions [][]*versionsPage // one slice of pages per listing
}

// list reads all pages of a List request. It stops at the first error, since the node may be down.
func (l *lister) list(t *testing.T) {
	q := ListRequest{Bucket: "b", Limit: 1 + l.rand.IntN(40), Prefix: []string{"", "", "a", "b/"}[l.rand.IntN(4)], Delimiter: []string{"", "/"}[l.rand.IntN(2)]}
	for {
		p := &plainPage{ListRequest: q, window: window{l.d.tick()}}
		e, err := l.n.process.Load(), error(nil)
		if p.ListPage, err = e.List(e.ctx, q); err != nil {
			return
		}
		p.window[1] = l.d.tick()
		l.plain = append(l.plain, p)
		if !p.More {
			return
		}
		last := p.Entries[len(p.Entries)-1]
		q.After, q.AfterPrefix = last.Key, last.CommonPrefix
	}
}

func (l *lister) listVersions(t *testing.T) {
	q := ListVersionsRequest{Bucket: "b", Limit: 1 + l.rand.IntN(60)}
	var all []*versionsPage
	for {
		p := &versionsPage{ListVersionsRequest: q, window: window{l.d.tick()}}
		e, err := l.n.process.Load(), error(nil)
		if p.VersionsPage, err = e.ListVersions(e.ctx, q); err != nil {
			break
		}
		p.window[1] = l.d.tick()
		all = append(all, p)
		if !p.More {
			break
		}
		q.KeyAfter, q.VersionAfter = p.Entries[len(p.Entries)-1].Key, p.NextVersion
	}
	l.versions = append(l.versions, all)
}

// TestListingsIncludeCompletedWrites lists through every node with random page sizes and
// delimiters, while other clients write and delete versions and one node loses power.
func TestListingsIncludeCompletedWrites(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	const writers, keysEach = 6, 12
	f, d := newTestCluster(t, 3, 4), newHistory()
	enabled := metapb.Versioning_ENABLED
	for _, n := range f.nodes {
		_, err := n.process.Load().UpdateBucket(t.Context(), "b", BucketChange{Versioning: &enabled})
		must(t, err)
	}
	var writing, reading sync.WaitGroup
	var over atomic.Bool
	half := make(chan struct{}, writers)
	writes := *listingWrites
	if testing.Short() {
		writes /= 3
	}
	var scribes []*keyWriter
	for w := range writers {
		s := &keyWriter{f: f, d: d, rand: rand.New(rand.NewPCG(*listingSeed, uint64(w)))}
		for k := range keysEach {
			key := fmt.Sprintf("%c/%d%c", 'a'+k%4, k, 'a'+w)
			s.keys, d.keys[key] = append(s.keys, key), &keyHistory{}
		}
		scribes = append(scribes, s)
	}
	for _, s := range scribes {
		writing.Go(func() {
			for i := range writes {
				if i == writes/2 {
					half <- struct{}{}
				}
				s.changeRandomKey(t)
			}
		})
	}
	var readers []*lister
	for i, n := range f.nodes {
		r := &lister{n: n, d: d, rand: rand.New(rand.NewPCG(*listingSeed, uint64(100+i)))}
		readers = append(readers, r)
		reading.Go(func() {
			for last := false; !last; {
				last = over.Load() // list once more after the writers have finished
				r.list(t)
				r.listVersions(t)
			}
		})
	}
	<-half
	victim := f.nodes[*listingSeed%3]
	victim.stop()
	victim.start()
	writing.Wait()
	must(t, victim.router.WaitReady(t.Context()))
	over.Store(true)
	reading.Wait()
	d.checkAllListings(t, readers)
}

func (h *history) checkAllListings(t *testing.T, readers []*lister) {
	pages, doubtful := 0, 0
	for _, b := range h.keys {
		if b.indeterminate {
			doubtful++
		}
	}
	var wrong []error
	note := func(r *lister, texts []string) {
		for _, w := range texts {
			wrong = append(wrong, fmt.Errorf("node %d: %s", r.n.id[15], w))
		}
	}
	for _, r := range readers {
		for _, p := range r.plain {
			pages++
			note(r, h.checkPage(p))
		}
		for _, all := range r.versions {
			var before *VersionEntry
			for _, p := range all {
				pages++
				note(r, h.checkVersionsPage(p, before))
				if len(p.Entries) > 0 {
					before = &p.Entries[len(p.Entries)-1]
				}
			}
		}
	}
	t.Logf("%d pages, %d of %d keys indeterminate", pages, doubtful, len(h.keys))
	if len(wrong) > 0 {
		t.Errorf("%d pages were wrong; the first:\n%v", len(wrong), errors.Join(wrong[:min(len(wrong), 10)]...))
	}
	if pages < 50 || doubtful > len(h.keys)/3 {
		t.Error("too few pages or keys were checked")
	}
}
