package replica

import "holdfast/internal/id"

// Backoff for leadership transfers. If all nodes are short of CPU, one of them is the slowest at
// any moment, but no transfer helps for long. A drive therefore counts as slow only after it has
// been measured as slow without interruption for some time. That time grows whenever another drive
// becomes slow, and shrinks again while none does. The first slow drive or node thus loses its
// groups within seconds, and a later one after about a minute at most.
//
// Transfers back to the preferred leader do not back off. Only leaders measure latency, so a slow
// node can go unnoticed while the leaders are concentrated on a few drives.

const (
	// minSlowTicks is how long a drive must be slow if no other drive has been slow recently. Each
	// backoff level quadruples it.
	minSlowTicks = 10
	// maxBackoffLevel limits that time to 64 s.
	maxBackoffLevel = 3
	// episodeTicks is the time within which slow drives count as one episode. The backoff level
	// rises only afterward, so that it does not delay the other drives of the same node.
	episodeTicks = 100
	// backoffDecayTicks is the time without a new episode after which the level drops by one.
	backoffDecayTicks = 6000
)

// slowPeriod is a series of measurements that were all slow. The zero value is empty.
type slowPeriod struct {
	started bool
	since   uint64 // tick of the first measurement
	// confirmed is set once the period has lasted long enough, and remains set if the backoff grows.
	confirmed bool
}

// transferBackoff holds the backoff level of one loop.
type transferBackoff struct {
	level      uint64
	episodeEnd uint64 // tick at which the current episode ends; 0 if there is none
	changed    uint64 // tick of the last change of level
}

// observe returns p after a measurement at the given tick.
func (b *transferBackoff) observe(p slowPeriod, slow bool, tick uint64) slowPeriod {
	if !slow {
		return slowPeriod{}
	}
	if !p.started {
		p.started, p.since = true, tick
	}
	if !p.confirmed && tick-p.since >= minSlowTicks<<(2*b.level) {
		p.confirmed = true
		b.startEpisode(tick)
	}
	return p
}

func (b *transferBackoff) startEpisode(tick uint64) {
	if b.episodeEnd == 0 {
		b.episodeEnd = tick + episodeTicks
	}
}

// advance updates the level. It is called periodically.
func (b *transferBackoff) advance(tick uint64) {
	switch {
	case b.episodeEnd != 0 && tick >= b.episodeEnd:
		b.level, b.episodeEnd, b.changed = min(b.level+1, maxBackoffLevel), 0, tick
	case b.level > 0 && tick-b.changed >= backoffDecayTicks:
		b.level, b.changed = b.level-1, tick
	}
}

// slowness holds a loop's periods of slow measurements, and the backoff that they share.
type slowness struct {
	transferBackoff
	peers map[id.Drive]slowPeriod // other drives respond much more slowly than the rest
	disk  slowPeriod              // this drive's log lags behind the commits
}
