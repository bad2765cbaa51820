package fanout

import (
	"context"
	"math"
	"math/rand/v2"

	"holdfast/erasure"
	"holdfast/internal/kind"
	"holdfast/node/sketch"
)

// NewSketches allocates one sketch (a compact digest) per shard. CheckShard fills in the sketches,
// and Compare evaluates them. If compare is false, all elements are nil.
func NewSketches(ref Ref, compare bool) []*sketch.Sketch {
	all := make([]*sketch.Sketch, len(ref.Drives))
	for i, seed := 0, 1+rand.Uint64N(math.MaxUint64); compare && i < len(all); i++ {
		all[i] = sketch.New(seed)
	}
	return all
}

// CheckShard checks that shard i exists on its drive with the expected geometry. If dst is not nil,
// the drive also reads and verifies the whole shard, and stores the shard's sketch in dst.
func (f *Fanout) CheckShard(ctx context.Context, ref Ref, i int, dst *sketch.Sketch) error {
	name := ref.Drives[i]
	if name.IsZero() {
		return kind.New(kind.NotFound, "shard was never written")
	}
	drive, ok := f.cfg.Drives.Drive(name)
	if !ok {
		return kind.New(kind.Unavailable, "drive is unreachable")
	}
	want := ref.Layout.Spec(ref.Data, i)
	have, err := drive.Stat(ctx, want.Shard)
	if err != nil {
		return err
	}
	if have != want {
		return kind.New(kind.Corrupt, "shard geometry mismatch: got %+v, want %+v", have, want)
	}
	if dst == nil {
		return nil
	}
	return drive.Verify(ctx, want.Shard, dst)
}

// Compare returns the shards that have valid checksums but are inconsistent with the other shards.
// Such shards are silently corrupted. Shards without a sketch are ignored. An error of kind Corrupt
// means that the shards are inconsistent, but too few remain to identify the corrupt ones.
func (f *Fanout) Compare(ref Ref, sketches []*sketch.Sketch) (corrupt []int, err error) {
	codec, err := f.codecs.Get(ref.Layout.Scheme)
	if err != nil {
		return nil, err
	}
	sums := make([][]byte, len(sketches))
	for i, s := range sketches {
		if s != nil {
			sums[i] = s.Bytes()
		}
	}
	corrupt, err = codec.FindCorruptBlocks(sums)
	// With K = 1 the shards are plain copies. A majority proves nothing, because two copies of the
	// same incorrect data also match.
	if err == nil && ref.Layout.K == 1 && len(corrupt) > 0 {
		corrupt, err = nil, erasure.ErrInconsistentShards
	}
	if err != nil {
		return nil, kind.Wrap(kind.Corrupt, err, "fanout: compare %s", ref.Data)
	}
	return corrupt, nil
}
