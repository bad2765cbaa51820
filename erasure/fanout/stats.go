package fanout

import (
	"sync/atomic"

	"holdfast/node/cache"
)

type counters struct {
	hedged, hedgeWon, decoded, damaged, abandoned, spared, missed, stalled, readRepairs atomic.Uint64
}

// Stats holds the counters and memory usage of a Fanout, for use in metrics.
type Stats struct {
	Hedged      uint64 // hedged reads issued because another read was slow
	HedgeWon    uint64 // stripes decoded before the slow read completed
	Decoded     uint64 // stripes that had to be decoded
	Damaged     uint64 // shards that reads found to be corrupt or missing
	ReadRepairs uint64 // silently corrupted shards fixed by read repair
	Abandoned   uint64 // shard writes abandoned because the drive was slow
	Spared      uint64 // shards written to a spare drive
	Missed      uint64 // shards that were not written at all
	Stalled     uint64 // reads that released their memory because the sink was slow
	PutBytes    int64  // memory granted to writes
	GetBytes    int64  // memory granted to reads, excluding SlowBytes
	SlowBytes   int64  // memory held by stalled reads
	HeldBytes   int64  // buffer memory actually in use; at most the sum of the three fields above
	Cache       cache.Stats
}

// Stats returns a snapshot of the counters.
func (f *Fanout) Stats() Stats {
	c := &f.stats
	s := Stats{
		Hedged: c.hedged.Load(), HedgeWon: c.hedgeWon.Load(), Decoded: c.decoded.Load(),
		Damaged: c.damaged.Load(), Abandoned: c.abandoned.Load(), Spared: c.spared.Load(),
		Missed: c.missed.Load(), PutBytes: f.putBudget.InUse(), GetBytes: f.getBudget.InUse(),
		Stalled: c.stalled.Load(), ReadRepairs: c.readRepairs.Load(), SlowBytes: f.stalledBudget.InUse(), HeldBytes: f.blocks.held.Load(),
	}
	if f.cfg.Cache != nil {
		s.Cache = f.cfg.Cache.Stats()
	}
	return s
}
