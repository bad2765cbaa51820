package object

import (
	"maps"
	"slices"
	"sync"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// activeReads tracks the requests that are currently reading shards, so that they can finish even
// if their object is replaced or deleted. Each entry only points to the part list that the request
// already holds.
type readers struct {
	mu sync.Mutex
	of map[*holder]struct{}
}

type holder struct{ parts []*metapb.Part }

// register records a read of parts and returns a function that removes the entry.
func (r *readers) begin(parts []*metapb.Part) (end func()) {
	if !slices.ContainsFunc(parts, func(p *metapb.Part) bool { return len(p.DataId) > 0 }) {
		return func() {}
	}
	who := &holder{parts}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.of[who] = struct{}{}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.of, who)
	}
}

func (r *readers) all() []*holder {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.of))
}

// FilterInUse returns the subset of ids that belong to objects currently being read by this
// process.
func (e *Engine) Reading(ids []id.Data) (read []id.Data) {
	asked := make(map[id.Data]struct{}, len(ids))
	for _, d := range ids {
		asked[d] = struct{}{}
	}
	for _, r := range e.readers.all() {
		for _, p := range r.parts {
			if len(p.DataId) != id.Size {
				continue // inline part
			}
			d := id.Data(p.DataId)
			if _, ok := asked[d]; ok {
				delete(asked, d) // report each ID only once
				read = append(read, d)
			}
		}
	}
	return read
}
