package replica

import (
	"maps"
	"slices"
	"time"

	"holdfast/internal/id"
	"holdfast/meta/raftgroup"
	"holdfast/meta/slowness"
)

// Slow node detection. Raft only reacts to missing responses, so a slow node remains the leader of
// its groups and delays every read. The slow node cannot determine on its own whether another
// leader would be faster. Other nodes can, because they measure the slow node's latency in the
// groups that they lead. When they have found it slow for long enough (see backoff.go), they offer
// to take over its groups.

const (
	// A drive is slow if its latency is at least slowThreshold and at least slowFactor times the
	// median.
	slowThreshold = 50 * time.Millisecond
	slowFactor    = 4
	// latencyTTLTicks is how long samples remain valid. It is shorter than the minimum tenure of a
	// new leader.
	latencyTTLTicks = minTenureTicks / 2
)

// probeHistory holds the send times of some of a leader's recent ReadIndex heartbeats. Raft
// includes a sequence number in each such heartbeat and in its responses.
type probeHistory struct {
	ring [16]latencyProbe
	n    int
}

type latencyProbe struct {
	number uint64
	sent   time.Time
}

// probeInterval is the minimum time between recorded probes. The history covers at least one
// second.
const probeInterval = time.Second / 16

func (h *probeHistory) recordProbe(readSeq uint64) {
	last := &h.ring[(h.n+len(h.ring)-1)%len(h.ring)]
	if readSeq == last.number { // the same heartbeat is sent to every member
		return
	}
	if now := time.Now(); now.Sub(last.sent) >= probeInterval {
		h.ring[h.n%len(h.ring)] = latencyProbe{readSeq, now}
		h.n++
	}
}

// recordLatency records the round-trip time of a heartbeat response, even if the read has already
// completed.
func (l *loop) recordLatency(r *replica, from id.Drive, readSeq uint64) {
	if readSeq == 0 || r.probes == nil {
		return
	}
	if i := slices.IndexFunc(r.probes.ring[:], func(q latencyProbe) bool { return q.number == readSeq }); i >= 0 {
		l.latencies[from] = l.latencies[from].WithSample(time.Since(r.probes.ring[i].sent), l.tick)
	}
}

// refreshDriveHealth discards expired leadership declines and latency samples. It then recomputes
// the set of drives that respond much more slowly than the others.
func (l *loop) refreshDriveHealth() {
	clear(l.slow)
	l.slowness.Advance(l.tick)
	maps.DeleteFunc(l.declined, func(_ id.Drive, until uint64) bool { return until <= l.tick })
	maps.DeleteFunc(l.latencies, func(_ id.Drive, g slowness.Window) bool { return l.tick-g.Tick > latencyTTLTicks })
	if typical, known := l.medianLatency(); known >= 2 {
		for drive, g := range l.latencies {
			if g.Minimum() >= max(slowThreshold, slowFactor*typical) {
				l.slow[drive] = true
				l.slowness.Peers[drive] = l.slowness.Observe(l.slowness.Peers[drive], true, g.Tick)
			}
		}
	}
	maps.DeleteFunc(l.slowness.Peers, func(drive id.Drive, _ slowness.Period) bool { return !l.slow[drive] })
}

// medianLatency returns the median latency of the other drives, and the number of drives for which
// it is known.
func (l *loop) medianLatency() (median time.Duration, count int) {
	var known []time.Duration
	for _, g := range l.latencies {
		if least := g.Minimum(); least > 0 {
			known = append(known, least)
		}
	}
	if len(known) == 0 {
		return 0, 0
	}
	slices.Sort(known)
	return known[(len(known)-1)/2], len(known)
}

// onLeadershipOffer handles another member's offer to take over as leader. It transfers the
// leadership of every group whose quorum responds slowly. If only the link to the sender is slow,
// the offer is ignored, because the two nodes would otherwise pass leadership back and forth.
func (l *loop) onLeadershipOffer(r *replica) {
	if !r.isLeader() || !l.hasSlowQuorum(r) {
		return
	}
	if l.tick >= l.offerExpiry {
		l.cfg.Logger.Warn("transferring metadata leadership because this node responds slowly; check its network and load", "drive", l.drive.ID)
	}
	l.offerExpiry = l.tick + reportTTLTicks
	for _, r := range l.replicas {
		l.maybeTransferLeadership(r, "")
	}
}

// hasSlowQuorum reports whether the leader r cannot form a quorum without a slow member.
func (l *loop) hasSlowQuorum(r *replica) bool {
	return !raftgroup.IsQuorum(r.config.Conf.Voters, func(raftID uint64) bool {
		return raftID == r.id || l.latencies[r.config.Members[raftID]].Minimum() < slowThreshold
	})
}

// dropSlowerCandidates removes the candidates that respond measurably more slowly than the fastest
// candidate without a penalty. The map is keyed by raft ID.
func (l *loop) dropSlowerCandidates(r *replica, candidates map[uint64]uint64) {
	latency := func(raftID uint64) time.Duration { return l.latencies[r.config.Members[raftID]].Minimum() }
	var fastest time.Duration
	for raftID := range candidates {
		if d := latency(raftID); d > 0 && (fastest == 0 || d < fastest) && l.leaderPenalty(r, raftID) == 0 {
			fastest = d
		}
	}
	maps.DeleteFunc(candidates, func(raftID, _ uint64) bool { return fastest > 0 && latency(raftID) >= fastest+slowThreshold })
}
