package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// walkAll returns the keys that walkAhead reports with the given range ends.
func walkAll(walk walkFunc, ends []string) (keys []string, err error) {
	nextEnd := func(context.Context) (end string) {
		if len(ends) > 0 {
			end, ends = ends[0], ends[1:]
		}
		return end
	}
	err = walkAhead(context.Background(), walk, "", nextEnd, func(h keyHistory) error {
		keys = append(keys, h.key)
		return nil
	})
	return keys, err
}

func TestParallelListingReturnsEveryKeyOnce(t *testing.T) {
	sortedKeys := rapid.Map(rapid.SliceOfDistinct(rapid.StringMatching("[a-d]{1,3}"), rapid.ID), func(keys []string) []string {
		return slices.Sorted(slices.Values(keys))
	})
	rapid.Check(t, func(t *rapid.T) {
		source, ends, faulty := sortedKeys.Draw(t, "source"), sortedKeys.Draw(t, "ends"), sortedKeys.Draw(t, "faulty markers")
		broken := rapid.StringMatching("[a-e]{3}").Draw(t, "key that cannot be listed")
		errBroken := errors.New("broken")
		got, err := walkAll(func(_ context.Context, after string, fn func(keyHistory) error) error {
			skip := slices.Contains(faulty, after) // the store omits a key after this marker
			for _, key := range source {
				if key <= after {
					continue
				}
				if key == broken {
					return errBroken
				}
				if skip {
					skip = false
				} else if err := fn(keyHistory{key: key}); err != nil {
					return err
				}
			}
			return nil
		}, ends)
		want, wantErr := source, error(nil)
		if i := slices.Index(source, broken); i >= 0 {
			want, wantErr = source[:i], errBroken
		}
		if !slices.Equal(got, want) || !errors.Is(err, wantErr) {
			t.Fatalf("got %q, %v; want %q, %v", got, err, want, wantErr)
		}
	})
}

func TestParallelListingOverlapsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, perRange = 6400, 100
		var source, ends []string
		for i := range keys {
			if source = append(source, fmt.Sprintf("%05d", i)); i%perRange == perRange-1 {
				ends = append(ends, source[i])
			}
		}
		began := time.Now()
		got, err := walkAll(func(_ context.Context, after string, fn func(keyHistory) error) (err error) {
			for i, _ := slices.BinarySearch(source, after+"\x00"); i < keys && err == nil; i++ {
				time.Sleep(time.Second)
				err = fn(keyHistory{key: source[i]})
			}
			return err
		}, ends)
		if took := time.Since(began); err != nil || len(got) != keys || took > keys*time.Second/6 {
			t.Errorf("%d keys in %s of simulated time: %v", len(got), took, err)
		}
	})
}

func TestParallelListingBuffersFewVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perKey = 1000
		var listed, consumed atomic.Int64
		err := walkAhead(t.Context(), func(_ context.Context, _ string, fn func(keyHistory) error) (err error) {
			for i := 0; i < 100 && err == nil; i++ {
				listed.Add(perKey)
				err = fn(keyHistory{key: fmt.Sprintf("%03d", i), versions: make([]version, perKey)})
			}
			return err
		}, "", func(context.Context) string { return "" }, func(keyHistory) error {
			synctest.Wait()
			if consumed.Add(perKey); listed.Load()-consumed.Load() > maxRangeVersions+perKey {
				return fmt.Errorf("%d versions are listed, and %d consumed", listed.Load(), consumed.Load())
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
