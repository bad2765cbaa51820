package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/exchange/miniodisk"
	"holdfast/internal/kind"
	"holdfast/object"
)

// adoptionRecorder is an Engine that can only add versions.
type adoptionRecorder struct {
	Engine
	adopted  []*object.Adoption
	failures []error // the results of the next calls
}

func (r *adoptionRecorder) Adopt(_ context.Context, a *object.Adoption) error {
	if len(r.failures) > 0 {
		err := r.failures[0]
		r.failures = r.failures[1:]
		return err
	}
	r.adopted = append(r.adopted, a)
	return nil
}

// newMarkers returns n delete markers of one key, and their local copies.
func newMarkers(n int) (history keyHistory, local []object.VersionEntry) {
	k := &miniodisk.Key{Name: "k"}
	for i := range n {
		k.Versions = append(k.Versions, &miniodisk.Version{ID: fmt.Sprint(i), Marker: true, Modified: time.Unix(int64(i), 0)})
	}
	history, local = newKeyHistory(k), make([]object.VersionEntry, n)
	for i, v := range history.versions {
		e := &local[i]
		e.Key, e.Identity, e.Modified, e.DeleteMarker = v.Key, v.ID, v.Modified, true
	}
	return history, local
}

// Damaged metadata hides version 2, which was imported. It must stay, and version 1 must not follow it.
func TestForcedSwitchCopiesVersionsAfterHiddenOne(t *testing.T) {
	history, local := newMarkers(4)
	history.versions, history.err = slices.Delete(history.versions, 2, 3), errors.New("damaged")
	to := &adoptionRecorder{}
	c := &copier{from: &remote{backend: &driveSource{}}, to: to, throttle: func(context.Context, int64) error { return nil }}
	imported := []object.VersionEntry{local[0], local[2]}
	if result := c.syncKey(t.Context(), history, imported); result.err == nil || len(to.adopted) > 0 {
		t.Fatalf("without force: %+v", result)
	}
	c.force = true
	result := c.syncKey(t.Context(), history, imported)
	if result.err == nil || len(to.adopted) != 1 || to.adopted[0].ID != local[3].Identity || to.adopted[0].After != local[2].Identity {
		t.Errorf("adopted %+v with result %+v, want only version 3 and an error", to.adopted, result)
	}
}

func TestForcedSwitchSkipsNoVersionAfterTemporaryFailure(t *testing.T) {
	for _, test := range []struct {
		kind              kind.Kind
		failures, adopted int // without an adopted version, the pass must be interrupted
	}{
		{kind.Unavailable, 1, 0}, {kind.Timeout, 1, 0}, {kind.Full, 1, 0}, {kind.NotLeader, 1, 0},
		{kind.IncompleteBody, 2, 2}, {kind.IncompleteBody, 3, 1}, {kind.KeyTooLong, 1, 1},
	} {
		history, _ := newMarkers(2)
		to := &adoptionRecorder{failures: slices.Repeat([]error{kind.New(test.kind, "injected")}, test.failures)}
		c := &copier{from: &remote{backend: &driveSource{}}, to: to, force: true, throttle: func(context.Context, int64) error { return nil }}
		result := c.syncKey(t.Context(), history, nil)
		if len(to.adopted) != test.adopted || result.interrupted != (test.adopted == 0) || (result.err == nil) != (test.adopted == 2) {
			t.Errorf("%+v: adopted %d versions with result %+v", test, len(to.adopted), result)
		}
	}
}

func BenchmarkSyncUnchangedKey(b *testing.B) {
	for _, n := range []int{1, 1000, 30_000} {
		b.Run(fmt.Sprint("versions=", n), func(b *testing.B) {
			history, local := newMarkers(n)
			c := &copier{from: &remote{}, verify: true}
			for b.Loop() {
				if result := c.syncKey(b.Context(), history, local); result.err != nil || history.hasSourceOnlyData(local) {
					b.Fatal(result)
				}
			}
		})
	}
}
