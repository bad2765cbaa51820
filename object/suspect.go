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

func (s *suspectData) add(data ...id.Data) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ids == nil || len(s.ids) >= maxSuspectData {
		s.ids = map[id.Data]struct{}{}
	}
	for _, data := range data {
		s.ids[data] = struct{}{}
	}
}

func (s *suspectData) remove(data ...id.Data) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, data := range data {
		delete(s.ids, data)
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
