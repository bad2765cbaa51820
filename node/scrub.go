package node

import (
	"context"
	"time"

	"holdfast/node/sketch"
)

// Scrubber is implemented by drives that can verify all of their shards in the order in which they
// are stored. One such run is called a pass, and passes are numbered in increasing order.
//
// A pass saves a digest of each intact shard. The shards of a data ID can then be compared without
// reading them again. A shard without a digest is not necessarily corrupt, and must be checked with
// Drive.Verify.
type Scrubber interface {
	// ScrubStep verifies the next few megabytes, unless the requested pass is complete or must
	// wait. A pass advances only during calls to ScrubStep. It can be shared by any number of
	// callers, and resumes after a restart.
	ScrubStep(ctx context.Context, req ScrubRequest) (ScrubStep, error)
	// Digests returns the verification result for each shard from the given pass or a later one.
	Digests(ctx context.Context, pass uint64, shards []Shard) ([]ShardDigest, error)
}

// ScrubRequest selects a pass and limits its rate.
type ScrubRequest struct {
	// Pass is the number returned by an earlier step. If it is 0, the drive uses its latest pass if
	// that pass started less than MaxAge ago, and starts a new pass otherwise.
	Pass   uint64
	MaxAge time.Duration
	// Finish makes the drive continue an unfinished pass regardless of its age. Without it, a pass
	// that takes longer than MaxAge could be restarted forever.
	Finish bool
	// BytesPerSecond limits the combined read rate of all callers. It must be positive.
	BytesPerSecond int64
}

// ScrubStep is the result of one step of a pass.
type ScrubStep struct {
	Pass     uint64
	Complete bool
	Fraction float64       // estimated progress, from 0 to 1
	Wait     time.Duration // time until the next step can start
	Corrupt  []Shard       // shards that failed verification in this step
}

// ShardDigest is the state of a shard after a pass.
type ShardDigest struct {
	Spec   Spec // zero if the shard does not exist
	State  DigestState
	Digest sketch.Digest // set if State is DigestVerified
}

// DigestState describes whether a pass has verified a shard. The values are sent between nodes.
type DigestState uint8

// Digest states.
const (
	DigestMissing  DigestState = 0 // the shard is missing or corrupt, or was moved during the pass
	DigestVerified DigestState = 1
	DigestTooNew   DigestState = 2 // the shard was written after the pass started
)
