package slowness

import "holdfast/internal/id"

// Backoff for leadership transfers. If all nodes are short of CPU, some node is always the slowest,
// and moving leadership helps only briefly. A drive is therefore considered slow only after it has
// been continuously slow for a minimum time. This minimum grows each time another drive becomes
// slow, and decays while no drive does. The first slow drive or node gives up leadership within
// seconds, and subsequent ones within a few minutes.
//
// Transfers back to the preferred leader do not back off. Only leaders measure latency, so a slow
// node can go unnoticed while the leaders are concentrated on a few drives.

const (
	// minSlowTicks is how long a drive must stay slow before it is considered slow, at backoff
	// level 0. Each further level quadruples this time.
	minSlowTicks = 10
	// maxBackoffLevel is the highest backoff level. At this level, a drive must stay slow for 64 s.
	maxBackoffLevel = 3
	// episodeTicks is the length of an episode. All drives that become slow during an episode raise
	// the backoff level only once, at its end, so that the backoff does not delay detecting the
	// other drives of the same node.
	episodeTicks = 100
	// backoffDecayTicks is how long it takes for the level to drop by one if no new episode occurs.
	backoffDecayTicks = 6000
)

// Period tracks a run of consecutive slow measurements. The zero value means that there is no
// such run.
type Period struct {
	started bool
	since   uint64 // tick of the first measurement
	// Confirmed is set once the period has reached the minimum duration. It stays set even if the
	// backoff level rises later.
	Confirmed bool
}

// transferBackoff holds the backoff level of one loop.
type transferBackoff struct {
	level      uint64
	episodeEnd uint64 // tick at which the current episode ends; 0 if there is none
	changed    uint64 // tick of the last change of level
}

// Observe returns p updated with a measurement taken at the given tick.
func (b *transferBackoff) Observe(p Period, slow bool, tick uint64) Period {
	if !slow {
		return Period{}
	}
	if !p.started {
		p.started, p.since = true, tick
	}
	if !p.Confirmed && tick-p.since >= minSlowTicks<<(2*b.level) {
		p.Confirmed = true
		b.StartEpisode(tick)
	}
	return p
}

// StartEpisode starts an episode, unless one is in progress.
func (b *transferBackoff) StartEpisode(tick uint64) {
	if b.episodeEnd == 0 {
		b.episodeEnd = tick + episodeTicks
	}
}

// Advance updates the level. It is called periodically.
func (b *transferBackoff) Advance(tick uint64) {
	switch {
	case b.episodeEnd != 0 && tick >= b.episodeEnd:
		b.level, b.episodeEnd, b.changed = min(b.level+1, maxBackoffLevel), 0, tick
	case b.level > 0 && tick-b.changed >= backoffDecayTicks:
		b.level, b.changed = b.level-1, tick
	}
}

// Tracker tracks the slow periods of a loop's own disk and of its peers. All periods share
// one backoff level.
type Tracker struct {
	transferBackoff
	Peers map[id.Drive]Period // other drives respond much more slowly than the rest
	Disk  Period              // this drive's log lags behind the commits
}
