package object

import (
	"sync"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
)

// maxSuspectData limits the number of data IDs tracked as suspect. The next scrub reports any
// dropped IDs again.
const maxDoubts = 100_000

// suspectData is the set of data IDs whose shards are inconsistent but whose corrupt shards could
// not be identified. A read that has the object's encryption key can identify them, so it checks
// all shards.
type doubts struct {
	mu  sync.Mutex
	all map[id.Data]struct{}
}

// MarkSuspect makes subsequent reads of the given encrypted data check all of its shards.
func (e *Engine) Doubt(data []id.Data) {
	d := &e.doubts
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.all == nil || len(d.all) >= maxDoubts {
		d.all = map[id.Data]struct{}{}
	}
	for _, data := range data {
		d.all[data] = struct{}{}
	}
}

// ClearSuspect removes the mark that MarkSuspect set on the given data.
func (e *Engine) Trust(data ...id.Data) {
	d := &e.doubts
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, data := range data {
		delete(d.all, data)
	}
}

func (d *doubts) has(p *metapb.Part) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.all) == 0 || len(p.DataId) != id.Size {
		return false
	}
	_, ok := d.all[id.Data(p.DataId)]
	return ok
}
