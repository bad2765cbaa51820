package object

import (
	"context"
	"math"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// lookupVersionSequence returns the sequence number of a version so that a listing can resume from
// it. The group may know the position even if the version has been deleted. If it does not, the
// listing restarts at the key's newest version, so the client may see duplicates but never misses a
// version.
func (e *Engine) lookupVersionSequence(ctx context.Context, t target, version string) (sequence uint64, err error) {
	q := &metapb.GetVersion{WithoutParts: true}
	if q.VersionId, q.NullVersion, err = parseVersionID(version); err != nil {
		return 0, err
	}
	a, err := e.queryKey(ctx, t, &metapb.Query{Op: &metapb.Query_GetVersion{GetVersion: q}})
	if err != nil && !kind.Is(err, kind.NoSuchVersion) {
		return 0, err
	}
	if sequence = a.GetManifest().GetSequence(); sequence == 0 {
		sequence = math.MaxUint64
	}
	return sequence, nil
}
