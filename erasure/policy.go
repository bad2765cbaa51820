package erasure

import "holdfast/node"

// minSmallK is the number of data shards that the smallest data keeps. With one data shard the
// shards would be plain copies, which take more space and cannot outvote a corrupt shard.
const minSmallK = 2

// SizeClass returns the number of sealed chunks that length bytes span, up to node.MaxShards. A
// Policy treats all lengths of one class alike. Metadata groups store totals by class, so the
// result is part of the storage format.
func SizeClass(length int64) int {
	return int(min((length+SealedChunk-1)/SealedChunk, node.MaxShards))
}

// Policy determines the scheme that data should have.
type Policy struct {
	// Scheme is the cluster's scheme.
	Scheme Scheme
	// FullWidth gives small data the cluster's scheme too.
	FullWidth bool
}

// SchemeFor returns the scheme for new data of the given length in bytes. Small data gets one data
// shard per sealed chunk, so that it is read and written with fewer seeks. It keeps all parity
// shards, and each of them is at most one chunk long.
func (p Policy) SchemeFor(length int64) Scheme {
	s := p.Scheme
	if !p.FullWidth {
		s.K = min(s.K, max(minSmallK, SizeClass(length)))
	}
	return s
}

// Accepts reports whether data of the given length can keep the scheme that it has. The cluster's
// scheme is always accepted, so that an upgrade does not rewrite small data to take more space.
func (p Policy) Accepts(have Scheme, length int64) bool {
	return have == p.Scheme || have == p.SchemeFor(length)
}

// StoredBytes returns the size of all shards of data with the given length, excluding padding.
func (s Scheme) StoredBytes(length int64) int64 {
	return length + int64(float64(length)*float64(s.M)/float64(s.K))
}
