package repair

import (
	"context"
	"maps"
	"time"

	"holdfast/erasure/fanout"
	"holdfast/internal/id"
)

// unreadableData describes data that had too few intact shards when this node last read them. Its
// data record does not show this, because it still lists the drives of the corrupt shards.
type unreadableData struct {
	shards int // number of usable shards
	at     time.Time
}

// forgetUnreadableAfter is the age at which the end of a scrub drops an entry. The repair renews the
// entries of data that still exists much more often.
const forgetUnreadableAfter = 24 * time.Hour

// checkReadable reports whether enough shards of ref remain without the bad ones, and records the
// result for Unreadable.
func (r *Repairer) checkReadable(ctx context.Context, ref fanout.Ref, bad []int) bool {
	shards := ref.Layout.K
	if len(bad) > 0 {
		shards = r.countReadable(ctx, ref, bad)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.unreadable, ref.Data)
	if shards >= ref.Layout.K {
		return true
	}
	// Make room by dropping an arbitrary entry, because the map may be full of deleted data.
	for data := range r.unreadable {
		if len(r.unreadable) < maxPostponed {
			break
		}
		delete(r.unreadable, data)
	}
	r.unreadable[ref.Data] = unreadableData{shards, r.cfg.Now()}
	return false
}

func (r *Repairer) pruneUnreadable() {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.unreadable, func(_ id.Data, u unreadableData) bool { return r.cfg.Now().Sub(u.at) > forgetUnreadableAfter })
}

// Unreadable returns the data of a group that this node's scrub or repair found to be unreadable,
// with the number of shards that remain. The keys are data IDs as text.
func (r *Repairer) Unreadable(group uint32) map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := map[string]int{}
	for data, u := range r.unreadable {
		if data.Group() == group {
			found[data.String()] = u.shards
		}
	}
	return found
}
