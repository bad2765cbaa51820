package object

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
)

// history records every change to the keys of a versioned bucket, timed by a logical clock that
// ticks at the start and end of each operation. A listing may show any state that a key had while
// the listing ran.
type history struct {
	clock atomic.Int64
	keys  map[string]*keyHistory // fully populated before the first write
}

// keyHistory records the changes to one key. Only the key's writer modifies it, and it is read
// after all writers finish.
type keyHistory struct {
	states        []keyState
	versions      []versionLifetime // oldest first
	indeterminate bool              // a change had an unknown outcome, so the key is no longer checked
}

// keyState is what List shows for a key after a change: its ETag, or "" if the key is absent.
type keyState struct {
	begin, end int64 // logical times of the change
	etag       string
}

// versionLifetime records when a version or delete marker was created and deleted.
type versionLifetime struct {
	version          string
	etag             string   // empty for a delete marker
	created, deleted [2]int64 // start and end time of each change
}

const never = math.MaxInt64

func newHistory() *history { return &history{keys: map[string]*keyHistory{}} }

func (h *history) tick() int64 { return h.clock.Add(1) }

// window is the logical time interval during which a page was read.
type window [2]int64

// possibleETags returns every state that List may show for the key during w.
func (h *keyHistory) possibleETags(w window) (etags []string) {
	states := append([]keyState{{}}, h.states...)
	for i, s := range states {
		if s.begin <= w[1] && (i+1 == len(states) || states[i+1].end >= w[0]) {
			etags = append(etags, s.etag)
		}
	}
	return etags
}

// mustBeListed and mayBeListed report whether a version listing during w is required or allowed to
// include this version.
func (l *versionLifetime) mustBeListed(w window) bool {
	return l.created[1] < w[0] && l.deleted[0] > w[1]
}
func (l *versionLifetime) mayBeListed(w window) bool {
	return l.created[0] <= w[1] && l.deleted[1] >= w[0]
}

// plainPage is a List result along with its request and time window.
type plainPage struct {
	ListRequest
	ListPage
	window
}

// covers reports whether key would appear on the page if it existed.
func (p *plainPage) covers(key string) bool {
	if !strings.HasPrefix(key, p.Prefix) || p.After != "" && (key <= p.After || p.AfterPrefix && strings.HasPrefix(key, p.After)) {
		return false
	}
	if !p.More {
		return true
	}
	last := p.Entries[len(p.Entries)-1]
	return key <= last.Key || last.CommonPrefix && strings.HasPrefix(key, last.Key)
}

// checkPage returns the ways in which a page contradicts the history.
func (h *history) checkPage(p *plainPage) (violations []string) {
	shown := map[string]string{}
	for i, e := range p.Entries {
		if i > 0 && e.Key <= p.Entries[i-1].Key {
			violations = append(violations, fmt.Sprintf("%s is listed out of order after %s", e.Key, p.Entries[i-1].Key))
		}
		shown[e.Key] = e.ETag
	}
	needed, possible := map[string]bool{}, map[string]bool{} // common prefixes
	for key, b := range h.keys {
		if !p.covers(key) {
			continue
		}
		may := b.possibleETags(p.window)
		if i := strings.Index(key[len(p.Prefix):], p.Delimiter); p.Delimiter != "" && i >= 0 {
			common := key[:len(p.Prefix)+i+1]
			needed[common] = needed[common] || !b.indeterminate && !slices.Contains(may, "")
			possible[common] = possible[common] || b.indeterminate || len(may) > 1 || may[0] != ""
			continue
		}
		if etag := shown[key]; !b.indeterminate && !slices.Contains(may, etag) {
			violations = append(violations, fmt.Sprintf("%s is listed as %q, want one of %q", key, etag, may))
		}
	}
	for common := range possible {
		if _, there := shown[common]; there != needed[common] && (needed[common] || !possible[common]) {
			violations = append(violations, fmt.Sprintf("the common prefix %s is shown: %t", common, there))
		}
	}
	return violations
}

// versionsPage is a ListVersions result along with its request and time window.
type versionsPage struct {
	ListVersionsRequest
	VersionsPage
	window
}

// checkVersionsPage returns the ways in which a page of versions contradicts the history. The
// argument prev is the last entry of the previous page.
func (h *history) checkVersionsPage(p *versionsPage, prev *VersionEntry) (violations []string) {
	type place struct {
		key string
		age int // the newest version of a key comes first
	}
	at := func(e *VersionEntry) place {
		b := h.keys[e.Key]
		return place{e.Key, -slices.IndexFunc(b.versions, func(l versionLifetime) bool { return l.version == e.VersionID })}
	}
	behind := func(a, b place) bool { return a.key > b.key || a.key == b.key && a.age > b.age }
	shown := map[place]bool{}
	for i := range p.Entries {
		e := &p.Entries[i]
		if h.keys[e.Key].indeterminate {
			continue
		}
		here := at(e)
		if here.age > 0 {
			violations = append(violations, fmt.Sprintf("version %s of %s was never created", e.VersionID, e.Key))
		}
		if i > 0 && e.Key == p.Entries[i-1].Key && !behind(here, at(&p.Entries[i-1])) {
			violations = append(violations, fmt.Sprintf("version %s of %s is out of order", e.VersionID, e.Key))
		}
		if first := i == 0 && (prev == nil || prev.Key != e.Key) || i > 0 && p.Entries[i-1].Key != e.Key; first && !e.Latest {
			violations = append(violations, fmt.Sprintf("no version of %s is the latest", e.Key))
		}
		shown[here] = true
	}
	for key, b := range h.keys {
		for i := range b.versions {
			l, here := &b.versions[i], place{key, -i}
			if b.indeterminate || prev != nil && !behind(here, at(prev)) || p.More && behind(here, at(&p.Entries[len(p.Entries)-1])) {
				continue
			}
			if there := shown[here]; there && !l.mayBeListed(p.window) || !there && l.mustBeListed(p.window) {
				violations = append(violations, fmt.Sprintf("version %s of %s is shown: %t", l.version, key, there))
			}
		}
	}
	return violations
}
