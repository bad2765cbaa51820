package fanout

import "time"

// hedge issues reads to other shards in place of late ones. It returns the time until it should be
// called again, or 0 if there is nothing to wait for. Each shard is tried once, so there are at
// most M more reads than decoding requires.
func (st *stripeFetch) hedge() (next time.Duration) {
	threshold := st.hedgeThreshold()
	// Recheck the length on each iteration, because issueReads appends reads that can be late too.
	for i := 0; i < len(st.reads); i++ {
		r := st.reads[i]
		if r.state != readPending || r.slow || st.nextCandidate() < 0 {
			continue
		}
		waited := time.Since(r.began)
		if left := threshold - waited; left > 0 {
			// Reads that complete can lower the threshold without waking this goroutine, so check
			// again at intervals that double each time.
			left = min(left, max(waited, st.g.f.cfg.hedgeMin))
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

// hedgeThreshold returns how long a read may take before it counts as late. Because the latency
// history may be stale, the threshold also depends on the completed reads of the same stripe, which
// reflect the current load.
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
	return min(g.hedgeDelay, max(peerLatencyFactor*longest, g.f.cfg.hedgeMin))
}

// peerLatencyFactor determines when a read is late compared with the other reads of its stripe. A
// read is late if it takes this many times as long as half of the stripe took to arrive.
const peerLatencyFactor = 3

// demoteSlowShards marks shards with late reads as slow, so that subsequent stripes try them last.
func (st *stripeFetch) demoteSlowShards() {
	for _, r := range st.reads {
		if r.state == readPending && r.slow {
			st.g.shards[r.shard].slow, st.g.hasLateReads = true, true
		}
	}
}
