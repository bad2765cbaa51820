package repair

import (
	"slices"

	"holdfast/internal/id"
)

// recordUnverifiedRebuild records that data was rebuilt from exactly k source shards, and which
// shards were unreadable at the time. Such a rebuild cannot be verified. If any source was corrupt,
// the rebuilt shards are corrupt too.
func (r *Repairer) recordUnverifiedRebuild(data id.Data, unreachable []int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unverified == nil || len(r.unverified) >= maxPostponed {
		r.unverified = map[id.Data][]int{}
	}
	r.unverified[data] = unreachable
}

// outvotedByUnverified reports whether any of the inconsistent shards was unreadable during an
// unverified rebuild. If so, the majority of the shards may be corrupt. Only the object's checksum
// can then identify the corrupt shards, either in a deep scrub or when a client reads the object
// with its key.
func (r *Repairer) outvotedByUnverified(data id.Data, inconsistent []int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(inconsistent, func(i int) bool { return slices.Contains(r.unverified[data], i) })
}
