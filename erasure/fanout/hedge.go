package fanout

import "time"

// hedge starts a read from another shard for each read that is late. It returns the delay until
// hedge should be called again, or 0 if there is nothing to wait for. Each shard is tried only
// once, so there are at most M more reads than decoding requires.
func (st *stripeFetch) hedge() (next time.Duration) {
	threshold := st.hedgeThreshold()
	// Recheck the length on each iteration, because issueReads appends reads that can be late too.
	for i := 0; i < len(st.reads); i++ {
		r := st.reads[i]
		if r.state != readPending || r.slow || st.nextCandidate() < 0 {
			continue
		}
		waited := time.Since(r.began)
		if left := r.timeUntilLate(waited, threshold); left > 0 {
			// The threshold can drop when other reads complete, and this goroutine is not woken
			// when that happens. Poll instead, doubling the interval each time.
			left = min(left, max(waited, st.g.hedgeMin()))
			if next == 0 || left < next {
				next = left
			}
			continue
		}
		r.slow = true
		st.g.f.stats.hedged.Add(1)
		st.issueReads()
	}
	return next
}

// timeUntilLate returns the time remaining until the read counts as late. A hard disk that is
// completing other reads is busy rather than stuck, so the threshold is measured from its last
// completed read. The total wait is then limited to hedgeMax.
func (r *blockRead) timeUntilLate(waited, threshold time.Duration) time.Duration {
	last := r.g.shards[r.shard].health.lastRead.Load()
	if last == nil {
		return threshold - waited
	}
	return min(threshold-min(waited, time.Since(*last)), r.g.hedgeMax()-waited)
}

// hedgeThreshold returns how long a read may take before it counts as late. The latency history may
// be stale, so the threshold also takes into account the completed reads of the same stripe. Those
// reads reflect the current load.
func (st *stripeFetch) hedgeThreshold() time.Duration {
	g, n, longest := st.g, 0, time.Duration(0)
	for _, r := range st.reads {
		if r.state == readArrived && r.latency > 0 {
			n++
			longest = max(longest, r.latency)
		}
	}
	if 2*n < g.layout.K {
		return g.hedgeDelay
	}
	return min(g.hedgeDelay, max(peerLatencyFactor*longest, g.hedgeMin()))
}

// hedgeMin returns the shortest time after which a read can count as late.
func (g *getOp) hedgeMin() time.Duration {
	if g.rotational {
		return max(g.f.cfg.hedgeMin, rotationalHedgeMin)
	}
	return g.f.cfg.hedgeMin
}

// hedgeMax returns the time after which a read always counts as late.
func (g *getOp) hedgeMax() time.Duration {
	if g.rotational {
		return max(g.f.cfg.hedgeMax, rotationalHedgeMax)
	}
	return g.f.cfg.hedgeMax
}

// peerLatencyFactor determines when a read is late compared with the other reads of its stripe. The
// baseline is the time that the first half of the stripe took to arrive. A read is late once it has
// taken this multiple of the baseline.
const peerLatencyFactor = 3

// demoteSlowShards marks shards with late reads as slow, so that subsequent stripes try them last.
func (st *stripeFetch) demoteSlowShards() {
	for _, r := range st.reads {
		if r.state == readPending && r.slow {
			st.g.shards[r.shard].slow, st.g.hasLateReads = true, true
		}
	}
}
