package fanout

import (
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/node"
)

// shardSource is a reader's view of one shard. Its mutable fields are guarded by getOp.mu.
type source struct {
	drive       node.Drive // nil if the drive is unreachable
	health      *driveHealth
	spec        node.Spec
	dead        bool // must not be tried again in this request
	unreachable bool // failed, but may be readable later
	suspect     bool // has a corrupt block; other blocks may be intact
	slow        bool // decoding from other shards is expected to be faster
	probe       bool // slow, but gets one background read to measure its latency
	near        bool // parity shard on a local drive
	far         bool // remote data shard that is replaced by a local parity shard
	cached      bool // blocks may be read from and added to Config.Cache
	reported    bool
}

func (s *source) good() bool { return !s.dead && !s.suspect && !s.slow && !s.far }

// These constants rank the candidates for an additional read, best first.
const (
	rankNear = iota
	rankFar
	rankGood
	rankSlow
	rankSuspect
	rankNever
)

func (s *source) rank() int {
	switch {
	case s.dead:
		return rankNever
	case s.suspect:
		return rankSuspect
	case s.slow:
		return rankSlow
	case s.near:
		return rankNear
	case s.far:
		return rankFar
	}
	return rankGood
}

// recordError updates the shard's state after a failed read, and reports whether the shard should
// be reported as damaged.
func (s *source) blame(err error) bool {
	switch kind.Of(err) {
	case kind.Damaged:
		s.suspect = true
	case kind.NotFound:
		s.dead = true
	case kind.Unavailable, kind.Timeout, kind.Canceled, kind.Full:
		s.dead, s.unreachable = true, true
		return false
	default: // an I/O error, which may or may not be permanent
		s.suspect, s.unreachable = true, true
	}
	report := !s.reported
	s.reported = true
	return report
}

// resolveDrives looks up the drive of each shard.
func (g *get) open() {
	g.shards = make([]source, g.layout.Shards())
	for i := range g.shards {
		s := &g.shards[i]
		s.spec = g.layout.Spec(g.ref.Data, i)
		name := g.ref.Drives[i]
		if name.IsZero() {
			s.dead = true
			continue
		}
		drive, ok := g.f.cfg.Drives.Drive(name)
		if !ok {
			s.dead, s.unreachable = true, true
			continue
		}
		s.drive, s.health = drive, g.f.health.of(name)
	}
	g.passOver()
}

// enableCache enables the block cache for shards on remote drives. Only Get uses it, because a
// rebuild must read the actual contents of the drives.
func (g *get) remember() {
	if g.f.cfg.Cache == nil || g.f.cfg.Near == nil {
		return
	}
	for i := range g.shards {
		g.shards[i].cached = !g.f.cfg.Near(g.ref.Drives[i])
	}
}

// demoteStuckDrives marks drives with maxStuck outstanding late reads as slow, because another read
// would also block and pin a buffer. It does nothing if more than M drives qualify. The whole
// system is then overloaded, and decoding would add to the load.
func (g *get) passOver() {
	var stuck [node.MaxShards]bool
	count := 0
	for i := range g.shards {
		if s := &g.shards[i]; !s.dead && int(s.health.late.Load()) >= maxStuck {
			stuck[i] = true
			count++
		}
	}
	for i := range g.shards {
		g.shards[i].slow = stuck[i] && count <= g.layout.M
	}
}

// probePeriod is the number of requests between probes of a slow drive. Probes detect when the
// drive has recovered.
const probeEvery = 16

// applyLatencyEstimates computes the hedge delay, and marks drives that have recently been much
// slower than the others. It uses the median latency, which one bad drive cannot skew.
func (g *get) weigh() {
	var room [node.MaxShards]time.Duration
	known := room[:0]
	for i := range g.shards {
		if s := &g.shards[i]; !s.dead {
			if e := s.health.expected(); e > 0 {
				known = append(known, e)
			}
		}
	}
	cfg := &g.f.cfg
	g.delay = cfg.hedgeFirst
	if len(known) < g.layout.K {
		return
	}
	slices.Sort(known)
	median := known[len(known)/2]
	g.delay = min(max(median, cfg.hedgeMin), cfg.hedgeMax)
	for i := range g.shards {
		s := &g.shards[i]
		if s.dead || s.slow || s.health.expected() < max(4*median, 2*cfg.hedgeMin) {
			continue
		}
		s.slow, s.probe = true, s.health.asked.Add(1)%probeEvery == 0
	}
}

// preferLocalParity substitutes local parity shards for remote data shards, because decoding a byte
// costs a sixth as much as fetching it. It is used only for reads of at least one stripe, since
// decoding needs whole blocks.
func (g *get) preferNear() {
	if g.f.cfg.Near == nil {
		return
	}
	near := 0
	for i := g.layout.K; i < len(g.shards); i++ {
		s := &g.shards[i]
		if s.good() && g.f.cfg.Near(g.ref.Drives[i]) {
			s.near = true
			near++
		}
	}
	for i := g.layout.K - 1; i >= 0 && near > 0; i-- {
		if s := &g.shards[i]; s.good() && !g.f.cfg.Near(g.ref.Drives[i]) {
			s.far = true
			near--
		}
	}
}

// tooFewBlocksError returns the error for a stripe with fewer than K readable blocks.
func (g *get) shortage(stripe, have int) error {
	hope := have
	for i := range g.shards {
		if g.shards[i].unreachable {
			hope++
		}
	}
	if hope >= g.layout.K {
		return kind.New(kind.Unavailable, "fanout: stripe %d of %s: only %d of %d required blocks are reachable", stripe, g.ref.Data, have, g.layout.K)
	}
	return kind.New(kind.Damaged, "fanout: stripe %d of %s: only %d of %d required blocks are intact", stripe, g.ref.Data, have, g.layout.K)
}
