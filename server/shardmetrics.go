package server

import (
	"errors"

	"holdfast/erasure/fanout"
	"holdfast/internal/telemetry"
)

// registerShardMetrics exports the statistics of shard reads and writes as metrics.
func registerShardMetrics(m *telemetry.Metrics, f *fanout.Fanout) error {
	var errs []error
	for _, c := range []struct {
		name, help string
		read       func(fanout.Stats) uint64
	}{
		{"hedged", "Extra shard reads that were issued because another read was slow.", func(s fanout.Stats) uint64 { return s.Hedged }},
		{"hedges_won", "Stripes that were decoded before the slow read completed.", func(s fanout.Stats) uint64 { return s.HedgeWon }},
		{"decoded", "Stripes that had to be decoded from parity.", func(s fanout.Stats) uint64 { return s.Decoded }},
		{"damaged", "Shards that reads found to be corrupt or missing.", func(s fanout.Stats) uint64 { return s.Damaged }},
		{"mended", "Silently corrupted shards that were rebuilt after an object checksum mismatch.", func(s fanout.Stats) uint64 { return s.ReadRepairs }},
		{"abandoned", "Shard writes that were abandoned because the drive was slow.", func(s fanout.Stats) uint64 { return s.Abandoned }},
		{"spared", "Shards that were written to a spare drive.", func(s fanout.Stats) uint64 { return s.Spared }},
		{"missed", "Shards that could not be written and were queued for repair.", func(s fanout.Stats) uint64 { return s.Missed }},
		{"stalled", "Reads that released their buffers because the client was slow.", func(s fanout.Stats) uint64 { return s.Stalled }},
		{"cache_hits", "Reads of remote shard blocks that were served from the read cache.", func(s fanout.Stats) uint64 { return s.Cache.Hits }},
		{"cache_misses", "Reads of remote shard blocks that missed the read cache.", func(s fanout.Stats) uint64 { return s.Cache.Misses }},
	} {
		errs = append(errs, m.RegisterCounter("holdfast_shards_"+c.name+"_total", c.help, func() float64 { return float64(c.read(f.Stats())) }))
	}
	for _, g := range []struct {
		name, help string
		read       func(fanout.Stats) int64
	}{
		{"put", "Memory allocated to shard writes.", func(s fanout.Stats) int64 { return s.PutBytes }},
		{"get", "Memory allocated to shard reads.", func(s fanout.Stats) int64 { return s.GetBytes }},
		{"slow", "Memory allocated to reads by slow clients.", func(s fanout.Stats) int64 { return s.SlowBytes }},
		{"held", "Total size of the shard buffers in use.", func(s fanout.Stats) int64 { return s.HeldBytes }},
		{"cache", "Total size of the blocks in the read cache.", func(s fanout.Stats) int64 { return s.Cache.Bytes }},
	} {
		errs = append(errs, m.RegisterGauge("holdfast_shards_"+g.name+"_bytes", g.help, func() float64 { return float64(g.read(f.Stats())) }))
	}
	return errors.Join(errs...)
}
