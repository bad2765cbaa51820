package object

import (
	"sync"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// maxSuspectData limits the number of data IDs tracked as suspect. IDs that are dropped because of
// the limit are reported again by the next scrub.
const maxSuspectData = 100_000

// suspectData is the set of data IDs that have inconsistent shards, where the corrupt shards have
// not been identified. Reads of such data check all shards, because a read has the object's
// encryption key and can use it to identify the corrupt ones.
type suspectData struct {
	mu  sync.Mutex
	ids map[id.Data]struct{}
}

// MarkSuspect marks encrypted data as possibly corrupt, so that subsequent reads check all of its
// shards.
func (e *Engine) MarkSuspect(data []id.Data) {
	d := &e.suspects
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ids == nil || len(d.ids) >= maxSuspectData {
		d.ids = map[id.Data]struct{}{}
	}
	for _, data := range data {
		d.ids[data] = struct{}{}
	}
}

// ClearSuspect removes the mark that MarkSuspect set on the given data.
func (e *Engine) ClearSuspect(data ...id.Data) {
	d := &e.suspects
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, data := range data {
		delete(d.ids, data)
	}
}

func (s *suspectData) containsPart(p *metapb.Part) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ids) == 0 || len(p.DataId) != id.Size {
		return false
	}
	_, ok := s.ids[id.Data(p.DataId)]
	return ok
}
