package erasure

import "holdfast/node"

// minSmallK is the minimum number of data shards for small data. With one data shard, the shards
// would be plain copies, which use more space and do not allow a corrupt shard to be identified.
const minSmallK = 2

// SizeClass returns the number of sealed chunks needed for length bytes, capped at node.MaxShards.
// A Policy selects the same scheme for all lengths in a class. Metadata groups store totals by
// class, so the result is part of the storage format.
func SizeClass(length int64) int {
	return int(min((length+SealedChunk-1)/SealedChunk, node.MaxShards))
}

// Policy determines the scheme that data should have.
type Policy struct {
	// Scheme is the cluster's scheme.
	Scheme Scheme
	// FullWidth applies the cluster's scheme to all data, including small data.
	FullWidth bool
}

// SchemeFor returns the scheme for new data of the given length in bytes. Small data gets one data
// shard per sealed chunk, so that it is read and written with fewer seeks. The number of parity
// shards is unchanged, and each of them is then at most one chunk long.
func (p Policy) SchemeFor(length int64) Scheme {
	s := p.Scheme
	if !p.FullWidth {
		s.K = min(s.K, max(minSmallK, SizeClass(length)))
	}
	return s
}

// Accepts reports whether data of the given length can keep its current scheme. The cluster's
// scheme is always accepted, so that an upgrade does not re-encode small data into a form that uses
// more space.
func (p Policy) Accepts(current Scheme, length int64) bool {
	return current == p.Scheme || current == p.SchemeFor(length)
}

// StoredBytes returns the size of all shards of data with the given length, excluding padding.
func (s Scheme) StoredBytes(length int64) int64 {
	return length + int64(float64(length)*float64(s.M)/float64(s.K))
}
