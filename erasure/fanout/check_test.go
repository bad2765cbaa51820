package fanout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"holdfast/internal/kind"
)

// Check checks every shard on its drive. It returns the sorted indexes of the missing or corrupt
// shards, and an error for drives that did not respond. A deep check reads every block and compares
// the shards. Otherwise only existence and geometry are checked.
func (f *Fanout) Check(ctx context.Context, ref Ref, deep bool) (bad []int, err error) {
	if err := ref.validate(); err != nil {
		return nil, err
	}
	verdicts := make([]error, len(ref.Drives))
	sketches := NewSketches(ref, deep)
	var wg sync.WaitGroup
	for i := range ref.Drives {
		wg.Go(func() { verdicts[i] = f.CheckShard(ctx, ref, i, sketches[i]) })
	}
	wg.Wait()
	var unsure []error
	for i, v := range verdicts {
		switch kind.Of(v) {
		case kind.Corrupt, kind.NotFound:
			bad, sketches[i] = append(bad, i), nil
		default:
			if v != nil {
				unsure, sketches[i] = append(unsure, fmt.Errorf("shard %d on drive %s: %w", i, ref.Drives[i], v)), nil
			}
		}
	}
	wrong, err := f.Compare(ref, sketches)
	if err != nil {
		return nil, err
	}
	bad = append(bad, wrong...)
	slices.Sort(bad)
	if len(unsure) > 0 {
		err = kind.Wrap(kind.Unavailable, errors.Join(unsure...), "fanout: check %s", ref.Data)
	}
	return bad, err
}
