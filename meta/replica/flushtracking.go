package replica

import "maps"

// appliedSample holds the applied indexes of a drive's replicas, and a KV version by which those
// entries had been applied. The janitor uses samples to determine which entries the KV has flushed,
// because only flushed entries may be removed from the log.
type appliedSample struct {
	version uint64
	applied map[*replica]uint64
}

// maxSamples is the maximum number of unflushed samples. The KV has at most a few unflushed
// memtables.
const maxSamples = 128

// flushedIndexes takes a new sample. It then finds the newest sample that the KV has flushed, and
// returns that sample's applied indexes. It returns nil if no sample was flushed since the last
// call.
func (l *loop) flushedIndexes() (indexes map[*replica]uint64) {
	now := appliedSample{applied: map[*replica]uint64{}}
	for _, r := range *l.published.Load() {
		now.applied[r] = r.applied.Load()
	}
	now.version = latestVersion(l.drive.KV)
	switch n := len(l.samples); {
	case n > 0 && maps.Equal(l.samples[n-1].applied, now.applied):
	case n == maxSamples: // overwriting the last sample loses precision but is safe
		l.samples[n-1] = now
	default:
		l.samples = append(l.samples, now)
	}
	for flushed := l.drive.KV.Flushed(); len(l.samples) > 0 && l.samples[0].version <= flushed; l.samples = l.samples[1:] {
		indexes = l.samples[0].applied
	}
	return indexes
}

// latestVersion returns a KV version that includes every transaction committed so far.
func latestVersion(kv KV) uint64 {
	txn := kv.Begin(false)
	defer txn.Discard()
	return txn.Version()
}
