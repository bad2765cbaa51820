package id

import (
	"encoding/binary"
	"math"
)

// DataPeriod selects the data IDs that NewData generated between two Unix times in milliseconds,
// inclusive. It also selects some other IDs, because the timestamp wraps around.
type DataPeriod struct{ FromMs, ToMs int64 }

// ticks returns the first timestamp in p, and the distance to the last.
func (p DataPeriod) ticks() (first, span uint32) {
	return uint32(p.FromMs / dataTickMs), uint32(min(p.ToMs/dataTickMs-p.FromMs/dataTickMs, math.MaxUint32))
}

// Contains reports whether p selects d.
func (p DataPeriod) Contains(d Data) bool {
	first, span := p.ticks()
	return binary.BigEndian.Uint32(d[4:8])-first <= span
}

// DataRange holds the data IDs that sort after After, up to and including Last.
type DataRange struct{ After, Last Data }

// Ranges returns the data IDs of an object group that p selects.
func (p DataPeriod) Ranges(group uint32) []DataRange {
	lastWith := func(tick int64) (d Data) {
		binary.BigEndian.PutUint64(d[:8], uint64(int64(group)<<32+tick))
		binary.BigEndian.PutUint64(d[8:], math.MaxUint64)
		return d
	}
	between := func(first, last uint32) DataRange {
		return DataRange{lastWith(int64(first) - 1), lastWith(int64(last))}
	}
	first, span := p.ticks()
	if last := first + span; last < first {
		return []DataRange{between(0, last), between(first, math.MaxUint32)}
	}
	return []DataRange{between(first, first+span)}
}
