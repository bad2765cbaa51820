package object

import (
	"maps"
	"slices"
	"sync"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// activeReads tracks the requests that are currently reading shards, so that they can finish even
// if their object is replaced or deleted. An entry is cheap, because it only points to the part
// list that the request already holds.
type activeReads struct {
	mu    sync.Mutex
	reads map[*activeRead]struct{}
}

type activeRead struct{ parts []*metapb.Part }

// register records a read of parts and returns a function that removes the entry.
func (r *activeReads) register(parts []*metapb.Part) (unregister func()) {
	if !slices.ContainsFunc(parts, func(p *metapb.Part) bool { return len(p.DataId) > 0 }) {
		return func() {}
	}
	read := &activeRead{parts}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reads[read] = struct{}{}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.reads, read)
	}
}

func (r *activeReads) snapshot() []*activeRead {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.reads))
}

// FilterInUse returns the subset of ids that this process is currently reading. The ID of a
// superseded generation matches only the reads that started with that generation.
func (e *Engine) FilterInUse(ids []id.Data) (inUse []id.Data) {
	wanted := make(map[id.Data]struct{}, len(ids))
	for _, d := range ids {
		wanted[d] = struct{}{}
	}
	for _, r := range e.reader.readers.snapshot() {
		for _, p := range r.parts {
			if len(p.DataId) != id.Size {
				continue // inline part
			}
			data := id.Data(p.DataId)
			for _, d := range []id.Data{data, data.Superseded(uint16(p.Placement.GetLayout().GetGeneration()))} {
				if _, ok := wanted[d]; ok {
					delete(wanted, d) // report each ID only once
					inUse = append(inUse, d)
				}
			}
		}
	}
	return inUse
}
