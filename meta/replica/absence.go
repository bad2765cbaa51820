package replica

import (
	"cmp"
	"math"
	"time"

	"holdfast/meta/raftstate"
)

// Retention for absent members. While a member is offline, every replica of its group keeps the
// entries that the member misses, so that it does not need a snapshot when it returns. Followers
// keep them too, because the leader may change. A replica stops when a snapshot would be about as
// cheap as the entries, or when the log reaches half of its limit. The other half is reserved for
// the entries that must follow a snapshot.

const (
	// catchUpTicks is how long a follower keeps the entries after a member has returned. Only the
	// leader knows when the member has caught up.
	catchUpTicks = uint64(10 * time.Minute / tickInterval)
	// missedBytesDivisor limits the entries for an absent member to this fraction of the group's state.
	missedBytesDivisor = 2
)

// An absence is a replica's record of a member that is offline, or has just returned.
type absence struct {
	index    uint64 // the entries after this index are kept
	appended int64  // storage.appended when the member went offline
	lastTick uint64 // the last tick at which the member was offline
	returned bool
	givenUp  bool // whether the member has missed too much, and will get a snapshot
}

// trackAbsences updates the absences of r. stateBytes is the size of its state. If logIsLarge is
// true, it gives up on all absent members.
func (l *loop) trackAbsences(r *replica, stateBytes int64, logIsLarge bool) {
	var next map[uint64]absence
	for raftID, drive := range r.config.Members {
		a, known := r.absences[raftID]
		switch offline := l.cfg.IsOffline != nil && l.cfg.IsOffline(drive) || r.isLeader() && !l.isActive(r, raftID); {
		case raftID == r.id:
			continue
		case offline:
			if !known || a.returned && a.givenUp {
				a = absence{index: r.st.Base.Index, appended: r.st.Appended}
			}
			a.lastTick, a.returned = l.tick, false
		case !known || l.tick-a.lastTick > catchUpTicks || r.isLeader() && l.leaderView(r).isCaughtUp(raftID):
			continue
		case !a.returned && r.st.Last()-a.index <= l.cfg.KeepEntries: // it has missed nothing that is not kept anyway
			continue
		default:
			a.returned = true
		}
		missed := r.st.Appended - a.appended
		a.givenUp = a.givenUp || logIsLarge || missed > min(stateBytes/missedBytesDivisor, cmp.Or(l.cfg.MaxMissedBytes, math.MaxInt64))
		if next == nil {
			next = map[uint64]absence{}
		}
		next[raftID] = a
	}
	r.absences = next
}

// absenceIndex returns the index after which r keeps entries for absent members.
func (r *replica) absenceIndex() uint64 {
	index := uint64(math.MaxUint64)
	for _, a := range r.absences {
		if !a.givenUp {
			index = min(index, a.index)
		}
	}
	return index
}

// stateSizes returns an upper bound of the size of each replica's state on disk.
func (l *loop) stateSizes() map[*replica]int64 {
	sizes := map[*replica]int64{}
	for _, r := range *l.published.Load() {
		_, sizes[r] = l.drive.rangeBytes(r.rangeID.Load())
	}
	return sizes
}

// rangeBytes returns bounds of the size of a range on disk, or zeros if they are unknown.
func (d *DriveHandle) rangeBytes(rangeID uint64) (low, high int64) {
	if d.PrefixBytes == nil {
		return 0, 0
	}
	return d.PrefixBytes(raftstate.RangePrefix(rangeID))
}
