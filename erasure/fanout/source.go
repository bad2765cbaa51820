package fanout

import (
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/node"
)

// shardSource holds the state of one shard during a read. Its mutable fields are guarded by
// getOp.mu.
type shardSource struct {
	drive       node.Drive // nil if the drive is unreachable
	health      *driveHealth
	spec        node.Spec
	unusable    bool // must not be tried again in this request
	unreachable bool // failed, but may be readable later
	suspect     bool // has a corrupt block; other blocks may be intact
	slow        bool // decoding from other shards is expected to be faster
	probe       bool // slow, but gets one background read to measure its latency
	localParity bool // parity shard on a local drive
	remoteData  bool // data shard on a remote drive; a local parity shard is read instead
	cached      bool // blocks may be read from and added to Config.Cache
	reported    bool
}

func (s *shardSource) isPreferred() bool {
	return !s.unusable && !s.suspect && !s.slow && !s.remoteData
}

// These constants rank the candidates for an additional read, best first.
const (
	rankLocalParity = iota
	rankRemoteData
	rankGood
	rankSlow
	rankSuspect
	rankNever
)

func (s *shardSource) rank() int {
	switch {
	case s.unusable:
		return rankNever
	case s.suspect:
		return rankSuspect
	case s.slow:
		return rankSlow
	case s.localParity:
		return rankLocalParity
	case s.remoteData:
		return rankRemoteData
	}
	return rankGood
}

// recordError updates the shard's state after a failed read, and reports whether the shard should
// be reported as damaged.
func (s *shardSource) recordError(err error) bool {
	switch kind.Of(err) {
	case kind.Corrupt:
		s.suspect = true
	case kind.NotFound:
		s.unusable = true
	case kind.Unavailable, kind.Timeout, kind.Canceled, kind.Full:
		s.unusable, s.unreachable = true, true
		return false
	default: // an I/O error, which may or may not be permanent
		s.suspect, s.unreachable = true, true
	}
	report := !s.reported
	s.reported = true
	return report
}

// resolveDrives looks up the drive of each shard.
func (g *getOp) resolveDrives() {
	g.shards = make([]shardSource, g.layout.Shards())
	for i := range g.shards {
		s := &g.shards[i]
		s.spec = g.layout.Spec(g.ref.Data, i)
		name := g.ref.Drives[i]
		if name.IsZero() {
			s.unusable = true
			continue
		}
		drive, ok := g.f.cfg.Drives.Drive(name)
		if !ok {
			s.unusable, s.unreachable = true, true
			continue
		}
		s.drive, s.health = traceDrive(g.span, name, drive), g.f.health.forDrive(name)
		g.rotational = g.rotational || s.health.isRotational(drive)
	}
	g.demoteStuckDrives()
}

// enableCache enables the block cache for shards on remote drives. Only Get uses it, because a
// rebuild must read the actual contents of the drives.
func (g *getOp) enableCache() {
	if g.f.cfg.Cache == nil || g.f.cfg.IsLocal == nil {
		return
	}
	for i := range g.shards {
		g.shards[i].cached = !g.f.cfg.IsLocal(g.ref.Drives[i])
	}
}

// demoteStuckDrives marks a drive as slow if it has maxStuck late reads outstanding. Another read
// from that drive would also block and hold a buffer. If more than M drives qualify, none is
// marked. In that case the whole system is overloaded, and decoding would add to the load.
func (g *getOp) demoteStuckDrives() {
	var stuck [node.MaxShards]bool
	count := 0
	for i := range g.shards {
		if s := &g.shards[i]; !s.unusable && int(s.health.lateReads.Load()) >= maxStuck {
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
const probePeriod = 16

// applyLatencyEstimates computes the hedge delay, and marks drives that have recently been much
// slower than the others. It uses the median latency, which one bad drive cannot skew.
func (g *getOp) applyLatencyEstimates() {
	var buf [node.MaxShards]time.Duration
	known := buf[:0]
	for i := range g.shards {
		if s := &g.shards[i]; !s.unusable {
			if e := s.health.expectedLatency(); e > 0 {
				known = append(known, e)
			}
		}
	}
	if len(known) < g.layout.K {
		return
	}
	slices.Sort(known)
	median := known[len(known)/2]
	g.hedgeDelay = min(max(median, g.hedgeMin()), g.hedgeMax())
	for i := range g.shards {
		s := &g.shards[i]
		if s.unusable || s.slow || s.health.expectedLatency() < max(4*median, 2*g.hedgeMin()) {
			continue
		}
		s.slow, s.probe = true, s.health.slowUses.Add(1)%probePeriod == 0
	}
}

// preferLocalParity arranges for local parity shards to be read instead of remote data shards.
// Fetching a byte from another node costs six times as much as decoding it. preferLocalParity is
// used only for reads of at least one stripe, since decoding needs whole blocks.
func (g *getOp) preferLocalParity() {
	if g.f.cfg.IsLocal == nil {
		return
	}
	near := 0
	for i := g.layout.K; i < len(g.shards); i++ {
		s := &g.shards[i]
		if s.isPreferred() && g.f.cfg.IsLocal(g.ref.Drives[i]) {
			s.localParity = true
			near++
		}
	}
	for i := g.layout.K - 1; i >= 0 && near > 0; i-- {
		if s := &g.shards[i]; s.isPreferred() && !g.f.cfg.IsLocal(g.ref.Drives[i]) {
			s.remoteData = true
			near--
		}
	}
}

// tooFewBlocksError returns the error for a stripe with fewer than K readable blocks.
func (g *getOp) tooFewBlocksError(stripe, readable int) error {
	potential := readable
	for i := range g.shards {
		if g.shards[i].unreachable {
			potential++
		}
	}
	if potential >= g.layout.K {
		return kind.New(kind.Unavailable, "fanout: stripe %d of %s: only %d of %d required blocks are reachable", stripe, g.ref.Data, readable, g.layout.K)
	}
	return kind.New(kind.Corrupt, "fanout: stripe %d of %s: only %d of %d required blocks are intact", stripe, g.ref.Data, readable, g.layout.K)
}
